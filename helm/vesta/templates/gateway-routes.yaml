{{- include "vesta.render" (list . "gatewayRoutes") -}}

{{- /* The Gateway API routes to the Service for clients. */ -}}
{{- define "vesta.gatewayRoutes" -}}
{{- $name := include "vesta.fullname" . -}}
{{- $service := .Values.service -}}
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
