{{- /* Takes a Service's `name` and `port`, and `values` with `host`, `ingress` and `parentRefs`. */ -}}
{{- define "vesta.httpRoutes" -}}
{{- $host := .values.host -}}
{{- $ingress := .values.ingress -}}
{{- if $ingress.enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ .name }}
  annotations: {{ toJson $ingress.annotations }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls: [{hosts: [{{ quote $host }}]{{ with $ingress.tlsSecret }}, secretName: {{ quote . }}{{ end }}}]
  rules:
    - host: {{ quote $host }}
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: {{ .name }}, port: {number: {{ .port }}}}}}]}
{{- end }}
{{- if .values.parentRefs }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: {{ .name }}}
spec:
  parentRefs: {{ toJson .values.parentRefs }}
  hostnames: [{{ quote $host }}]
  # Long polls, event streams and file transfers outlast a gateway's default timeout.
  rules: [{backendRefs: [{name: {{ .name }}, port: {{ .port }}}], timeouts: {request: 0s}}]
{{- end }}
{{- end -}}
