{{- include "vesta.render" (list . "trialConfigMap") -}}

{{- define "vesta.trialConfigMap" -}}
{{ include "vesta.configMap" (list . "trial") }}
{{- end -}}
