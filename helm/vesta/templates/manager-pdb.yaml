{{- include "vesta.render" (list . "managerDisruptionBudget") -}}

{{- define "vesta.managerDisruptionBudget" -}}
{{ include "vesta.disruptionBudget" (list . "manager") }}
{{- end -}}
