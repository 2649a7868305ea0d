{{- /* The Service for clients, its Gateway API routes, and the Service that leads to a ready router. */ -}}
{{- define "vesta.services" -}}
{{- $name := include "vesta.fullname" . -}}
{{- $service := .Values.service -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  annotations: {{ toJson $service.annotations }}
spec:
  type: {{ $service.type }}
  selector: {{ include "vesta.selector" (list . (include "vesta.frontend" .)) }}
  ports:
    {{- range $port, $values := dict "starttls" $service.starttls "direct-tls" $service.directTls }}
    - name: {{ $port }}
      port: {{ int $values.port }}
      targetPort: {{ $port }}
      appProtocol: tcp
      {{- if and $values.nodePort (ne $service.type "ClusterIP") }}
      nodePort: {{ int $values.nodePort }}
      {{- end }}
    {{- end }}
    {{- range $port, $number := omit (include "vesta.peerPorts" . | fromJson) "components" }}
    - {name: {{ $port }}, port: {{ int $number }}, targetPort: {{ $port }}, appProtocol: tcp}
    {{- end }}
  {{- with $service.trafficDistribution }}
  trafficDistribution: {{ quote . }}
  {{- end }}
  {{- if ne $service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $service.externalTrafficPolicy }}
  {{- end }}
  {{- if eq $service.type "LoadBalancer" }}
  {{- range $key, $value := pick $service "loadBalancerClass" "loadBalancerSourceRanges" "healthCheckNodePort" }}
  {{- if $value }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-admin}
spec:
  selector: {{ include "vesta.selector" (list . (include "vesta.backend" .)) }}
  ports: [{name: grpc, port: 5280, targetPort: grpc, appProtocol: tcp}]
{{- with .Values.gateway.starttlsParentRefs }}
---
apiVersion: gateway.networking.k8s.io/v1alpha2
kind: TCPRoute
metadata: {name: {{ $name }}}
spec:
  parentRefs: {{ toJson . }}
  rules: [{backendRefs: [{name: {{ $name }}, port: {{ int $service.starttls.port }}}]}]
{{- end }}
{{- with .Values.gateway.directTlsParentRefs }}
---
apiVersion: gateway.networking.k8s.io/v1alpha2
kind: TLSRoute
metadata: {name: {{ $name }}}
spec:
  parentRefs: {{ toJson . }}
  hostnames:
    {{- range include "vesta.domains" $ | fromJsonArray }}
    - {{ quote .domain }}
    {{- end }}
  rules: [{backendRefs: [{name: {{ $name }}, port: {{ int $service.directTls.port }}}]}]
{{- end }}
{{- end -}}
