{{- include "vesta.render" (list . "routerConfigMap") -}}

{{- define "vesta.routerConfigMap" -}}
{{ include "vesta.configMap" (list . "router") }}
{{- end -}}
