{{- include "vesta.render" (list . "consoleService") -}}

{{- /* The Service of the console and the REST APIs. */ -}}
{{- define "vesta.consoleService" -}}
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
{{- end -}}
