{{- include "vesta.render" (list . "prometheusMonitor") -}}

{{- /* A PodMonitor or a ServiceMonitor for the Prometheus Operator. Both also scrape pods that are not ready. */ -}}
{{- define "vesta.prometheusMonitor" -}}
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
{{- end -}}
