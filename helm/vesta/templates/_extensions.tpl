{{- /* Declares each bridge as a component. It changes the values, so it must run before everything else. */ -}}
{{- define "vesta.declareBridges" -}}
{{- range .Values.bridges -}}
  {{- $_ := set $.Values.components "external" (append $.Values.components.external (pick . "domain" "existingSecret")) -}}
{{- end -}}
{{- end -}}

{{- define "vesta.bridges" -}}
{{- range .Values.bridges }}
{{- $component := printf "bridge-%s" .name -}}
{{- $name := printf "%s-%s" (include "vesta.fullname" $) $component -}}
{{- $suffix := include "vesta.dnsSuffix" $ -}}
{{- $server := printf "tcp://%s-components.%s:5275" (include "vesta.fullname" $) $suffix -}}
{{- $table := dict "component" (dict "domain" .domain "host" $.Values.domain "server" $server "secret_file" "/etc/vesta/bridge/secret") -}}
{{- if eq .protocol "matrix" }}{{ $_ := merge $table (dict "listen" "0.0.0.0:9009" "callback_url" (printf "http://%s.%s:9009" $name $suffix)) }}{{ end -}}
{{- $telemetry := dict "log" $.Values.telemetry.logLevel "format" $.Values.telemetry.logFormat -}}
{{- with $.Values.telemetry.otlp.endpoint -}}
  {{- $_ := set $telemetry "otlp" . -}}
  {{- if $.Values.telemetry.otlp.headersSecret }}{{ $_ := set $telemetry "headers_file" "/etc/vesta/otlp/headers" }}{{ end -}}
{{- end -}}
{{- $telemetry = mergeOverwrite $telemetry ($.Values.config.telemetry | default dict | toJson | fromJson) -}}
{{- $config := dict "administration" (dict "http" "0.0.0.0:5281") "telemetry" $telemetry -}}
{{- $config = set $config "bridges" (dict .protocol (list (mergeOverwrite $table (toJson .config | fromJson)))) | toToml -}}
{{- $values := merge (pick . "resources") (include "vesta.taskValues" $ | fromJson) -}}
{{- $secrets := list (dict "name" "bridge" "secretName" .existingSecret) -}}
{{- with $.Values.telemetry.otlp.headersSecret -}}
  {{- $secrets = append $secrets (dict "name" "otlp" "secretName" . "items" (list (dict "key" "headers" "path" "headers"))) -}}
{{- end -}}
{{- $pod := dict "root" $ "component" $component "args" (list "bridge" .protocol) "values" $values "secrets" $secrets "ports" (dict "callback" 9009) -}}
{{- $pod = include "vesta.pod" $pod | fromYaml -}}
{{- $_ := set $pod.metadata.annotations "checksum/config" (sha256sum $config) -}}
{{- $_ := unset $pod.spec "serviceAccountName" }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}}
data:
  vesta.toml: {{ toJson $config }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  # Two instances would relay everything twice.
  replicas: 1
  strategy: {type: Recreate}
  selector: {matchLabels: {{ include "vesta.selector" (list $ $component) }}}
  template: {{ toJson $pod }}
{{- if eq .protocol "matrix" }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  selector: {{ include "vesta.selector" (list $ $component) }}
  ports: [{name: callback, port: 9009, targetPort: callback, appProtocol: http}]
{{- end }}
{{- end }}
{{- end -}}

{{- /* The entries of [[plugins.grpc]] for the chart's own plug-ins, as JSON. */ -}}
{{- define "vesta.pluginEntries" -}}
{{- $entries := list -}}
{{- range .Values.plugins -}}
  {{- $url := printf "http://%s-plugin-%s.%s:%d" (include "vesta.fullname" $) .name (include "vesta.dnsSuffix" $) (int .port) -}}
  {{- $entries = append $entries (merge (dict "name" .name "url" $url) (.config | default dict)) -}}
{{- end -}}
{{ toJson $entries }}
{{- end -}}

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
