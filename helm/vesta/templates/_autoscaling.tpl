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

{{- /*
The replica count that an autoscaled Deployment must keep in its manifest, if any. Helm's client-side apply resets a count to 1 when
the manifest loses it. The last manifest had one if there is no autoscaler yet, or if the Deployment has the annotation.
*/ -}}
{{- define "vesta.keptReplicas" -}}
{{- if and .Release.IsUpgrade .Values.managers.autoscaling.enabled -}}
  {{- $name := printf "%s-manager" (include "vesta.fullname" .) -}}
  {{- $namespace := include "vesta.namespace" . -}}
  {{- $live := lookup "apps/v1" "Deployment" $namespace $name -}}
  {{- $isClientSide := include "vesta.isHelm3" . -}}
  {{- range ($live.metadata).managedFields -}}
    {{- if and (eq .operation "Update") (contains "helm" (toString .manager)) }}{{ $isClientSide = true }}{{ end -}}
  {{- end -}}
  {{- if and $live $isClientSide -}}
    {{- $wasFixed := true -}}
    {{- range list $name (print "keda-hpa-" $name) -}}
      {{- if lookup "autoscaling/v2" "HorizontalPodAutoscaler" $namespace . }}{{ $wasFixed = false }}{{ end -}}
    {{- end -}}
    {{- if or $wasFixed (dig "metadata" "annotations" "vesta-keeps-replicas" "" $live) }}{{ max $live.spec.replicas .Values.managers.replicas }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
