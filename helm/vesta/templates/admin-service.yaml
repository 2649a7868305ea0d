{{- include "vesta.render" (list . "adminService") -}}

{{- /* The Service that leads to a ready router. */ -}}
{{- define "vesta.adminService" -}}
{{- $name := include "vesta.fullname" . -}}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-admin}
spec:
  selector: {{ include "vesta.selector" (list . (include "vesta.backend" .)) }}
  ports: [{name: grpc, port: 5280, targetPort: grpc, appProtocol: tcp}]
{{- end -}}
