{{- /* The Service of the console and the REST APIs, and its Ingress and Gateway API route. They terminate TLS. */ -}}
{{- define "vesta.console" -}}
{{- $name := printf "%s-console" (include "vesta.fullname" .) -}}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  selector: {{ include "vesta.selector" (list . (include "vesta.backend" .)) }}
  ports:
    - {name: console, port: 9090, targetPort: console, appProtocol: http}
    {{- if include "vesta.consoleCertificate" . }}
    - {name: console-https, port: 443, targetPort: console-https, appProtocol: https}
    {{- end }}
---
{{ include "vesta.httpRoutes" (dict "name" $name "port" 9090 "values" .Values.console) }}
{{- end -}}

{{- /* Which certificate the console serves: "own", "hosts", or nothing without HTTPS. `--reuse-values` may leave out the table. */ -}}
{{- define "vesta.consoleCertificate" -}}
{{- $https := .Values.console.https | default dict -}}
{{- if $https.enabled }}{{ ternary "hosts" "own" (empty $https.existingSecret) }}{{ end -}}
{{- end -}}
