{{- include "vesta.render" (list . "trialServiceAccount") -}}

{{- define "vesta.trialServiceAccount" -}}
{{ include "vesta.serviceAccount" (dict "root" . "component" "trial") }}
{{- end -}}
