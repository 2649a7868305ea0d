{{- include "vesta.render" (list . "components") -}}

{{- /* The Service for external components. It has no TLS, so it stays inside the cluster. */ -}}
{{- define "vesta.components" -}}
{{- if .Values.components.external -}}
apiVersion: v1
kind: Service
metadata: {name: {{ include "vesta.fullname" . }}-components}
spec:
  selector: {{ include "vesta.selector" (list . (include "vesta.frontend" .)) }}
  ports: [{name: components, port: 5275, targetPort: components, appProtocol: tcp}]
{{- end -}}
{{- end -}}
