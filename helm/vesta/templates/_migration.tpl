{{- /* Migrates the database before new routers start. As a hook, it cannot use the release's ConfigMaps or service accounts. */ -}}
{{- define "vesta.migration" -}}
{{- $db := .Values.postgresql -}}
{{- if $db.migration.enabled -}}
{{- $env := include "vesta.databaseEnv" . | fromYamlArray -}}
{{- range $key, $value := include "vesta.storage" (list . ($db.migration.user | default $db.user)) | fromJson -}}
  {{- $env = append $env (dict "name" (printf "VESTA_STORAGE_%s" (upper $key)) "value" $value) -}}
{{- end -}}
{{- $pod := dict "root" . "component" "migration" "args" (list "migrate") "env" $env "values" (include "vesta.taskValues" . | fromJson) -}}
{{- $_ := set $pod "secrets" (include "vesta.databaseSecrets" (list . ($db.migration.existingSecret | default $db.existingSecret)) | fromYamlArray) -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "vesta.fullname" . }}-migration
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 4
  template: {{- include "vesta.pod" $pod | nindent 4 }}
{{- end -}}
{{- end -}}

{{- /* The values of a short-lived pod, as JSON. It runs on the nodes that the routers may use. */ -}}
{{- define "vesta.taskValues" -}}
{{- $scheduling := ternary .Values.trial.scheduling .Values.routers.scheduling (empty .Values.postgresql.existingSecret) -}}
{{- $resources := dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "256Mi") -}}
{{ dict "resources" $resources "scheduling" (pick $scheduling "nodeSelector" "tolerations") | toJson }}
{{- end -}}
