{{- include "vesta.render" (list . "autoscaling") -}}

{{- /* A HorizontalPodAutoscaler or a KEDA ScaledObject for the connection managers, never both. */ -}}
{{- define "vesta.autoscaling" -}}
{{- $scaling := .Values.managers.autoscaling -}}
{{- $name := printf "%s-manager" (include "vesta.fullname" .) -}}
{{- $min := int .Values.managers.replicas -}}
{{- if and $scaling.enabled $scaling.kedaPrometheusUrl -}}
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata: {name: {{ $name }}}
spec:
  scaleTargetRef: {name: {{ $name }}}
  minReplicaCount: {{ $min }}
  maxReplicaCount: {{ max $min $scaling.maxReplicas }}
  advanced: {horizontalPodAutoscalerConfig: {behavior: {{ toJson $scaling.behavior }}}}
  triggers:
    - type: prometheus
      metadata:
        serverAddress: {{ quote $scaling.kedaPrometheusUrl }}
        query: sum(xmpp_server_active_connections{namespace="{{ include "vesta.namespace" . }}",pod=~"{{ $name }}-.*"})
        threshold: {{ int $scaling.targetConnections | quote }}
    - {type: cpu, metricType: Utilization, metadata: {value: {{ int $scaling.targetCpu | quote }}}}
{{- else if $scaling.enabled -}}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {name: {{ $name }}}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $name }}}
  minReplicas: {{ $min }}
  maxReplicas: {{ max $min $scaling.maxReplicas }}
  behavior: {{ toJson $scaling.behavior }}
  metrics:
    {{- with $scaling.targetConnections }}
    - type: Pods
      pods: {metric: {name: xmpp_server_active_connections}, target: {type: AverageValue, averageValue: {{ int . | quote }}}}
    {{- end }}
    - type: Resource
      resource: {name: cpu, target: {type: Utilization, averageUtilization: {{ int $scaling.targetCpu }}}}
    {{- range $scaling.extraMetrics }}
    - {{ toJson . }}
    {{- end }}
{{- end -}}
{{- end -}}
