{{- include "vesta.render" (list . "routerDisruptionBudget") -}}

{{- define "vesta.routerDisruptionBudget" -}}
{{ include "vesta.disruptionBudget" (list . "router") }}
{{- end -}}
