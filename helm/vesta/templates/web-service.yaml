{{- include "vesta.render" (list . "webService") -}}

{{- /* The Service of the web listener. */ -}}
{{- define "vesta.webService" -}}
{{- $name := printf "%s-web" (include "vesta.fullname" .) -}}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  selector: {{ include "vesta.selector" (list . (include "vesta.frontend" .)) }}
  ports: [{name: web, port: 7070, targetPort: web, appProtocol: kubernetes.io/ws}]
{{- end -}}
