{{- include "vesta.render" (list . "plugins") -}}

{{- define "vesta.plugins" -}}
{{- range .Values.plugins }}
{{- $name := printf "%s-plugin-%s" (include "vesta.fullname" $) .name -}}
{{- /* Not the release's own selector, whose pods may call the routers' gRPC port. */ -}}
{{- $selector := dict "app.kubernetes.io/name" (printf "%s-plugin" (include "vesta.name" $)) "app.kubernetes.io/instance" $.Release.Name "app.kubernetes.io/component" .name }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  replicas: {{ int (.replicas | default 1) }}
  selector: {matchLabels: {{ toJson $selector }}}
  template:
    metadata: {labels: {{ merge (dict) $selector $.Values.commonLabels | toJson }}}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {{ toJson $.Values.pods.securityContext }}
      imagePullSecrets: [{{ range $.Values.image.pullSecrets }}{name: {{ quote . }}}, {{ end }}]
      containers:
        - name: plugin
          image: {{ quote .image }}
          args: {{ .args | default list | toJson }}
          env: {{ .env | default list | toJson }}
          resources: {{ .resources | default (include "vesta.taskValues" $ | fromJson).resources | toJson }}
          securityContext: {{ toJson $.Values.pods.containerSecurityContext }}
          ports: [{name: plugin, containerPort: {{ int .port }}}]
          readinessProbe: {tcpSocket: {port: plugin}, periodSeconds: 2}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  selector: {{ toJson $selector }}
  ports: [{name: grpc, port: {{ int .port }}, targetPort: plugin, appProtocol: kubernetes.io/h2c}]
{{- if $.Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ $name }}}
spec:
  podSelector: {matchLabels: {{ toJson $selector }}}
  policyTypes: [Ingress]
  ingress: [{from: [{podSelector: {matchLabels: {{ include "vesta.selector" (list $ (include "vesta.backend" $)) }}}}]}]
{{- end }}
{{- end }}
{{- end -}}
