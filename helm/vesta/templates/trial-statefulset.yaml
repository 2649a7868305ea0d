{{- include "vesta.render" (list . "trialStatefulSet") -}}

{{- /* One pod with all roles, on SQLite. */ -}}
{{- define "vesta.trialStatefulSet" -}}
{{- $trial := .Values.trial -}}
{{- $pod := dict "root" . "component" "trial" "values" $trial "args" (list "serve") -}}
{{- $_ := set $pod "ports" (dict "starttls" 5222 "direct-tls" 5223 "web" 7070 "grpc" 5280 "console" 9090) -}}
{{- $_ := merge $pod.ports (include "vesta.peerPorts" . | fromJson) -}}
{{- if include "vesta.consoleCertificate" . }}{{ $_ := set $pod.ports "console-https" 9443 }}{{ end -}}
{{- $_ := set $pod "secrets" (include "vesta.serverSecrets" (list . "trial") | fromYamlArray) -}}
{{- $_ := set $pod "data" (ternary "volume" "emptyDir" $trial.persistence.enabled) -}}
{{- $template := include "vesta.pod" $pod | fromYaml -}}
{{- include "vesta.mountBackups" (list . $template) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ include "vesta.fullname" . }}-trial}
spec:
  replicas: 1
  serviceName: {{ include "vesta.fullname" . }}-admin
  # With the default policy, an upgrade cannot replace a pod that fails to start.
  podManagementPolicy: Parallel
  revisionHistoryLimit: {{ int .Values.pods.revisionHistoryLimit }}
  selector: {matchLabels: {{ include "vesta.selector" (list . "trial") }}}
  template: {{ toJson $template }}
  {{- include "vesta.volumeClaim" (list . $trial.persistence) | nindent 2 }}
{{- end -}}
