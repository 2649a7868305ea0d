{{- include "vesta.render" (list . "consoleIngress") -}}

{{- /* The Ingress and the Gateway API route of the console and the REST APIs. They terminate TLS. */ -}}
{{- define "vesta.consoleIngress" -}}
{{- $name := printf "%s-console" (include "vesta.fullname" .) -}}
{{ include "vesta.httpRoutes" (dict "name" $name "port" 9090 "values" .Values.console) }}
{{- end -}}
