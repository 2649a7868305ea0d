{{- include "vesta.render" (list . "webIngress") -}}

{{- /* The Ingress and the Gateway API route of the web listener. They terminate TLS. */ -}}
{{- define "vesta.webIngress" -}}
{{- $name := printf "%s-web" (include "vesta.fullname" .) -}}
{{ include "vesta.httpRoutes" (dict "name" $name "port" 7070 "values" .Values.web) }}
{{- end -}}
