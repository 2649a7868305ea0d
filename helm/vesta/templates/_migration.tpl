{{- /* Migrates the database before new routers start. As a hook, it cannot use the release's ConfigMaps or service accounts. */ -}}
{{- define "vesta.migration" -}}
{{- $db := .Values.postgresql -}}
{{- if $db.migration.enabled -}}
{{- $env := include "vesta.databaseEnv" . | fromYamlArray -}}
{{- range $key, $value := include "vesta.storage" (list . ($db.migration.user | default $db.user)) | fromJson -}}
  {{- $env = append $env (dict "name" (printf "VESTA_STORAGE_%s" (upper $key)) "value" $value) -}}
{{- end -}}
{{- $args := list "migrate" -}}
{{- if $db.citus.distribute -}}
  {{- $args = list "database" "distribute" -}}
  {{- with $db.citus.shards }}{{ $args = append $args (printf "--shards=%d" (int .)) }}{{ end -}}
{{- end -}}
{{- $pod := dict "root" . "component" "migration" "args" $args "env" $env "extras" true "meshed" true "unlimited" true -}}
{{- $_ := set $pod "secrets" (include "vesta.databaseSecrets" (list . ($db.migration.existingSecret | default $db.existingSecret)) | fromYamlArray) -}}
{{ include "vesta.hookJob" $pod }}
{{- end -}}
{{- end -}}

{{- /* The values of a short-lived pod, as JSON. It runs on the nodes that the routers may use. */ -}}
{{- define "vesta.taskValues" -}}
{{- $scheduling := ternary .Values.trial.scheduling .Values.routers.scheduling (empty .Values.postgresql.existingSecret) -}}
{{- $resources := dict "requests" (dict "cpu" "50m" "memory" "64Mi") "limits" (dict "memory" "256Mi") -}}
{{ dict "resources" $resources "scheduling" (pick $scheduling "nodeSelector" "tolerations") | toJson }}
{{- end -}}
