{{- include "vesta.render" (list . "managerDeployment") -}}

{{- /* The connection managers. They need no preStop hook: SIGTERM starts the drain, which begins with a delay. */ -}}
{{- define "vesta.managerDeployment" -}}
{{- $managers := .Values.managers -}}
{{- $pod := dict "root" . "component" "manager" "values" $managers "args" (list "connection-manager") -}}
{{- $_ := set $pod "ports" (dict "starttls" 5222 "direct-tls" 5223 "web" 7070) -}}
{{- $_ := merge $pod.ports (include "vesta.peerPorts" . | fromJson) -}}
{{- $_ := set $pod "secrets" (include "vesta.serverSecrets" (list . "manager") | fromYamlArray) -}}
{{- $_ := set $pod "apiAccess" $managers.podDeletionCost -}}
{{- /* A manager reports its load against the autoscaler's targets. They are files of its ConfigMap, so that a change restarts no pod. */ -}}
{{- $request := dict "name" "AUTOSCALER_REQUEST_MILLICORES" "valueFrom" (dict "resourceFieldRef" (dict "resource" "requests.cpu" "divisor" "1m")) -}}
{{- $_ := set $pod "env" (list $request (dict "name" "AUTOSCALER_TARGETS_DIR" "value" "/etc/vesta/config")) -}}
{{- /* Kerberos needs a writable directory for its replay cache. */ -}}
{{- if .Values.authentication.kerberosSecret }}{{ $_ := set $pod "data" "emptyDir" }}{{ end -}}
{{- $keptReplicas := include "vesta.keptReplicas" . -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "vesta.fullname" . }}-manager
  {{- if $keptReplicas }}
  annotations: {vesta-keeps-replicas: "true"}
  {{- end }}
spec:
  {{- if not $managers.autoscaling.enabled }}
  replicas: {{ int $managers.replicas }}
  {{- else if $keptReplicas }}
  replicas: {{ $keptReplicas }}
  {{- end }}
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}}
  revisionHistoryLimit: {{ int .Values.pods.revisionHistoryLimit }}
  selector: {matchLabels: {{ include "vesta.selector" (list . "manager") }}}
  template: {{- include "vesta.pod" $pod | nindent 4 }}
{{- end -}}
