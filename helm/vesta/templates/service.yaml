{{- include "vesta.render" (list . "service") -}}

{{- /* The Service for clients. */ -}}
{{- define "vesta.service" -}}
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
{{- end -}}
