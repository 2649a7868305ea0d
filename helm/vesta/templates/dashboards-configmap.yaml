{{- include "vesta.render" (list . "dashboards") -}}

{{- /* The dashboards, for Grafana. */ -}}
{{- define "vesta.dashboards" -}}
{{- $name := include "vesta.fullname" . -}}
{{- if .Values.telemetry.dashboards.enabled }}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ $name }}-dashboards, labels: {{ toJson .Values.telemetry.dashboards.labels }}}
data:
  {{- range $path, $content := .Files.Glob "files/dashboards/*.json" }}
  vesta-{{ base $path }}: {{ toString $content | toJson }}
  {{- end }}
{{- end -}}
{{- end -}}
