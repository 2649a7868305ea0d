{{- include "vesta.render" (list . "routerService") -}}

{{- /* The headless Service that gives each router its DNS name. */ -}}
{{- define "vesta.routerService" -}}
{{- $name := printf "%s-router" (include "vesta.fullname" .) -}}
{{- $selector := include "vesta.selector" (list . "router") -}}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports: [{name: grpc, port: 5280, targetPort: grpc, appProtocol: tcp}]
{{- end -}}
