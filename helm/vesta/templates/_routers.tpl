{{- /* The session routers. They need no preStop hook: on SIGTERM a router finds out by itself whether it is restarted or removed. */ -}}
{{- define "vesta.routers" -}}
{{- $routers := .Values.routers -}}
{{- $name := printf "%s-router" (include "vesta.fullname" .) -}}
{{- $selector := include "vesta.selector" (list . "router") -}}
{{- $env := include "vesta.databaseEnv" . | fromYamlArray -}}
{{- if $routers.zoneAware }}{{ $env = append $env (dict "name" "VESTA_KUBERNETES_NODE" "value" "$(NODE_NAME)") }}{{ end -}}
{{- $pod := dict "root" . "component" "router" "values" $routers "args" (list "session-router") "env" $env "ports" (dict "grpc" 5280 "console" 9090) -}}
{{- if include "vesta.consoleCertificate" . }}{{ $_ := set $pod.ports "console-https" 9443 }}{{ end -}}
{{- $_ := set $pod "secrets" (include "vesta.serverSecrets" (list . "router") | fromYamlArray) -}}
{{- $_ := set $pod "data" (ternary "volume" "emptyDir" $routers.persistence.enabled) -}}
{{- $_ := set $pod "apiAccess" (or $routers.followStatefulSet $routers.zoneAware) -}}
{{- $rule := dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" (list $name) "verbs" (list "get") -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}}
spec:
  replicas: {{ int $routers.replicas }}
  serviceName: {{ $name }}
  # A router becomes ready only with a quorum, so the pods must start together.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int $routers.minReadySeconds }}
  revisionHistoryLimit: {{ int .Values.pods.revisionHistoryLimit }}
  selector: {matchLabels: {{ $selector }}}
  template: {{- include "vesta.pod" $pod | nindent 4 }}
  {{- include "vesta.volumeClaim" (list . $routers.persistence) | nindent 2 }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ $selector }}
  ports: [{name: grpc, port: 5280, targetPort: grpc, appProtocol: tcp}]
---
{{ include "vesta.configMap" (list . "router") }}
---
{{ include "vesta.disruptionBudget" (list . "router") }}
---
{{ include "vesta.serviceAccount" (dict "root" . "component" "router" "rules" (ternary (list $rule) (list) $routers.followStatefulSet)) }}
{{- if $routers.zoneAware }}
{{- $role := printf "%s-%s" (include "vesta.namespace" .) $name }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: {{ $role }}}
rules: [{apiGroups: [""], resources: [nodes], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: {{ $role }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}, namespace: {{ include "vesta.namespace" . | quote }}}]
{{- end }}
{{- end -}}
