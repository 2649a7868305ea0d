{{- define "vesta.validateBackup" -}}
{{- $v := .Values -}}
{{- if and (or $v.backup.enabled $v.maintenance) (eq (include "vesta.backend" .) "trial") (not $v.trial.persistence.enabled) -}}
  {{- fail "backup.enabled and maintenance need trial.persistence.enabled=true" -}}
{{- end -}}
{{- with and $v.backup.enabled $v.backup.bucket -}}
  {{- if eq (dig "files" "s3_bucket" $v.s3.bucket $v.config | toString) (splitList "/" . | first) -}}
    {{- fail "backup.bucket must be another bucket than s3.bucket" -}}
  {{- end -}}
  {{- if $v.backup.persistence.existingClaim }}{{ fail "set either backup.bucket or backup.persistence.existingClaim" }}{{ end -}}
{{- end -}}
{{- end -}}

{{- /* Changes a copy of the values. Unlike a router, a backup always reads the uploads, and a restore needs the schema's owner. */ -}}
{{- define "vesta.grantBackupAccess" -}}
{{- $_ := set .s3 "routers" true -}}
{{- if .maintenance -}}
  {{- range $key, $value := pick .postgresql.migration "existingSecret" "user" -}}
    {{- if $value }}{{ $_ := set $.postgresql $key $value }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Empty if no claim holds backups. */ -}}
{{- define "vesta.backupClaimName" -}}
{{- if and .Values.backup.enabled (not .Values.backup.bucket) -}}
{{ .Values.backup.persistence.existingClaim | default (printf "%s-backups" (include "vesta.fullname" .)) }}
{{- end -}}
{{- end -}}

{{- define "vesta.toolsSelector" -}}
{{ set (include "vesta.selector" (list . "backup") | fromJson) "vesta/tools" "true" | toJson }}
{{- end -}}

{{- /* A pod with the server's configuration, but only the Secrets of the database and S3, as JSON. Takes the root and the arguments. */ -}}
{{- define "vesta.backupPod" -}}
{{- $root := first . -}}
{{- $name := include "vesta.fullname" $root -}}
{{- $backend := include "vesta.backend" $root -}}
{{- $task := dict "root" $root "component" "backup" "data" "volume" "extras" true "meshed" true "secrets" list -}}
{{- $_ := set $task "args" (append (last .) "--config=/etc/vesta/config/vesta.toml") -}}
{{- $_ := set $task "env" (include "vesta.databaseEnv" $root | fromYamlArray) -}}
{{- $_ := set $task "values" (set (include "vesta.taskValues" $root | fromJson) "resources" $root.Values.backup.resources) -}}
{{- range include "vesta.serverSecrets" (list $root $backend) | fromYamlArray -}}
  {{- if has .name (list "postgresql" "postgresql-ca" "postgresql-replicas" "secrets-key" "s3") }}{{ $_ := set $task "secrets" (append $task.secrets .) }}{{ end -}}
{{- end -}}
{{- $pod := include "vesta.taskPod" $task | fromJson -}}
{{- $_ := set $pod.spec "serviceAccountName" (printf "%s-backup" $name) -}}
{{- $data := include "vesta.scratchVolume" $root | fromJson -}}
{{- if eq $backend "trial" -}}
  {{- $data = dict "persistentVolumeClaim" (dict "claimName" (printf "data-%s-trial-0" $name)) -}}
  {{- if $root.Values.backup.bucket }}{{ include "vesta.mountScratch" (list $root $pod) }}{{ end -}}
{{- end -}}
{{- $_ := set $pod.spec "volumes" (append ($pod.spec.volumes | default list) (set $data "name" "data")) -}}
{{- $config := dict "name" "backup-config" "configMap" (dict "name" (printf "%s-backup" $name)) -}}
{{- include "vesta.mount" (dict "pod" $pod "path" "/etc/vesta/config" "volume" $config) -}}
{{- include "vesta.mountBackups" (list $root $pod) -}}
{{ toJson $pod }}
{{- end -}}

{{- define "vesta.scratchVolume" -}}
{{ .Values.backup.scratchVolume | default (dict "emptyDir" dict) | toJson }}
{{- end -}}

{{- /* Takes the root and a pod template, which it changes. */ -}}
{{- define "vesta.mountScratch" -}}
{{- $volume := set (include "vesta.scratchVolume" (first .) | fromJson) "name" "backup-scratch" -}}
{{- include "vesta.mount" (dict "pod" (last .) "path" "/var/tmp/vesta" "volume" $volume) -}}
{{- $container := first (last .).spec.containers -}}
{{- if not (contains "\"TMPDIR\"" (toJson $container.env)) -}}
  {{- $_ := set $container "env" (append ($container.env | default list) (dict "name" "TMPDIR" "value" "/var/tmp/vesta")) -}}
{{- end -}}
{{- end -}}

{{- /* Takes the root and a pod template, which it changes. Only the Job may write to the backups. */ -}}
{{- define "vesta.mountBackups" -}}
{{- with include "vesta.backupClaimName" (first .) -}}
  {{- $volume := dict "name" "backups" "persistentVolumeClaim" (dict "claimName" .) -}}
  {{- $command := first (first (last $).spec.containers).args -}}
  {{- include "vesta.mount" (dict "pod" (last $) "path" "/backups" "volume" $volume "readOnly" (ne $command "backup")) -}}
{{- end -}}
{{- end -}}

{{- /* Adds a volume to a pod template. Takes a dict with `pod`, `volume`, `path` and perhaps `readOnly`. */ -}}
{{- define "vesta.mount" -}}
{{- $container := first .pod.spec.containers -}}
{{- $mount := dict "name" .volume.name "mountPath" .path -}}
{{- if .readOnly }}{{ $_ := set $mount "readOnly" true }}{{ end -}}
{{- $_ := set $container "volumeMounts" (append $container.volumeMounts $mount) -}}
{{- $_ := set .pod.spec "volumes" (append (.pod.spec.volumes | default list) .volume) -}}
{{- end -}}
