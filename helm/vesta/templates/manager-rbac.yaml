{{- include "vesta.render" (list . "managerRbac") -}}

{{- /* The managers' ServiceAccount, and its right to set their pods' deletion cost. */ -}}
{{- define "vesta.managerRbac" -}}
{{- $managers := .Values.managers -}}
{{- $rule := dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "patch") -}}
{{ include "vesta.serviceAccount" (dict "root" . "component" "manager" "rules" (ternary (list $rule) (list) $managers.podDeletionCost)) }}
{{- end -}}
