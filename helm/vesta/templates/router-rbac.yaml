{{- include "vesta.render" (list . "routerRbac") -}}

{{- /* The routers' ServiceAccount, and its rights to read their StatefulSet and their nodes' zones. */ -}}
{{- define "vesta.routerRbac" -}}
{{- $routers := .Values.routers -}}
{{- $name := printf "%s-router" (include "vesta.fullname" .) -}}
{{- $rule := dict "apiGroups" (list "apps") "resources" (list "statefulsets") "resourceNames" (list $name) "verbs" (list "get") -}}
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
