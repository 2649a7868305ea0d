{{- include "vesta.render" (list . "prometheusRule") -}}

{{- /* The alerts, for the Prometheus Operator. */ -}}
{{- define "vesta.prometheusRule" -}}
{{- $prometheus := .Values.telemetry.prometheus -}}
{{- $name := include "vesta.fullname" . -}}
{{- include "vesta.checkAlertNames" . }}
{{- if $prometheus.rules.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ $name }}, labels: {{ toJson $prometheus.labels }}}
spec: {{ include "vesta.alertRules" . }}
{{- end }}
{{- end -}}
