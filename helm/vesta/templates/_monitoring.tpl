{{- /* Objects for the Prometheus Operator and Grafana. Both kinds of monitor also scrape pods that are not ready. */ -}}
{{- define "vesta.monitoring" -}}
{{- $prometheus := .Values.telemetry.prometheus -}}
{{- $name := include "vesta.fullname" . -}}
{{- $endpoints := list (dict "port" "http" "interval" $prometheus.interval) | toJson -}}
{{- if eq $prometheus.monitor "PodMonitor" -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ $name }}, labels: {{ toJson $prometheus.labels }}}
spec:
  selector: {matchLabels: {{ include "vesta.selector" (list . "") }}}
  podMetricsEndpoints: {{ $endpoints }}
{{- else if eq $prometheus.monitor "ServiceMonitor" -}}
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}-metrics, labels: {{ include "vesta.selector" (list . "metrics") }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "vesta.selector" (list . "") }}
  ports: [{name: http, port: 5281, targetPort: http, appProtocol: http}]
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: {{ $name }}, labels: {{ toJson $prometheus.labels }}}
spec:
  selector: {matchLabels: {{ include "vesta.selector" (list . "metrics") }}}
  endpoints: {{ $endpoints }}
{{- end }}
{{- include "vesta.checkAlertNames" . }}
{{- if $prometheus.rules.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ $name }}, labels: {{ toJson $prometheus.labels }}}
spec: {{ include "vesta.alertRules" . }}
{{- end }}
{{- if .Values.telemetry.dashboards.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}-dashboards, labels: {{ toJson .Values.telemetry.dashboards.labels }}}
data:
  {{- range $path, $content := .Files.Glob "files/dashboards/*.json" }}
  vesta-{{ base $path }}: {{ toString $content | toJson }}
  {{- end }}
{{- end -}}
{{- end -}}
