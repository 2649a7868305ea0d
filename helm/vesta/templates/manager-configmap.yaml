{{- include "vesta.render" (list . "managerConfigMap") -}}

{{- define "vesta.managerConfigMap" -}}
{{ include "vesta.configMap" (list . "manager") }}
{{- end -}}
