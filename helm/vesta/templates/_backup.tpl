{{- /*
Scheduled backups. One permanent pod mounts their claim: the trial's, or a cluster's NAME-tools. That pod lets `kubectl exec` reach the
backups, and binds a claim that waits for its first consumer. The Jobs run on its node, because the volumes are ReadWriteOnce.
*/ -}}
{{- define "vesta.backup" -}}
{{- $v := .Values -}}
{{- $isCluster := eq (include "vesta.backend" .) "router" -}}
{{- include "vesta.validateBackup" . -}}
{{- if or $v.backup.enabled (and $isCluster $v.maintenance) -}}
{{- $root := set (omit . "Values") "Values" (deepCopy $v) -}}
{{- include "vesta.grantBackupAccess" $root.Values -}}
apiVersion: v1
kind: ConfigMap
metadata: {name: {{ include "vesta.fullname" . }}-backup}
data:
  vesta.toml: {{ include "vesta.config" (list $root (include "vesta.backend" .)) | toJson }}
---
{{ include "vesta.serviceAccount" (dict "root" . "component" "backup") }}
---
{{ if $v.networkPolicy.enabled }}{{ include "vesta.backupNetworkPolicy" . }}{{ end }}
---
{{ if $v.backup.enabled }}{{ include "vesta.backupCronJob" $root }}{{ end }}
---
{{ if $isCluster }}{{ include "vesta.tools" $root }}{{ end }}
---
{{ if and (include "vesta.backupClaimName" .) (not $v.backup.persistence.existingClaim) }}{{ include "vesta.backupClaim" . }}{{ end }}
{{- end -}}
{{- end -}}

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

{{- define "vesta.backupClaim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "vesta.backupClaimName" . }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: {{ quote .Values.backup.persistence.size }}}}
  {{- with .Values.backup.persistence.storageClass }}
  storageClassName: {{ quote . }}
  {{- end }}
{{- end -}}

{{- define "vesta.backupCronJob" -}}
{{- $backup := .Values.backup -}}
{{- $isTrial := eq (include "vesta.backend" .) "trial" -}}
{{- $args := list "backup" (ternary "/backups" (printf "s3://%s" $backup.bucket) (empty $backup.bucket)) (printf "--keep=%d" (int $backup.keep)) -}}
{{- /* A cluster without a file storage may still list uploads, as after `vesta import sqlite`. */ -}}
{{- $hasUploads := or $isTrial .Values.s3.bucket (.Values.config.files).s3_bucket (.Values.config.files).directory -}}
{{- $hasUploads = or $hasUploads .Values.pods.extraEnvFrom (contains "VESTA_FILES_" (toJson .Values.pods.extraEnv)) -}}
{{- if $backup.withoutUploads }}{{ $args = append $args "--without-uploads" }}{{ end -}}
{{- if or $backup.allowMissingFiles (not $hasUploads) }}{{ $args = append $args "--allow-missing-files" }}{{ end -}}
{{- $pod := include "vesta.backupPod" (list . $args) | fromJson -}}
{{- if or $isTrial (not $backup.bucket) -}}
  {{- $holder := ternary (include "vesta.selector" (list . "trial")) (include "vesta.toolsSelector" .) $isTrial | fromJson -}}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $holder) -}}
  {{- $_ := set $pod.spec "affinity" (dict "podAffinity" (dict "requiredDuringSchedulingIgnoredDuringExecution" (list $term))) -}}
{{- end -}}
apiVersion: batch/v1
kind: CronJob
metadata: {name: {{ include "vesta.fullname" . }}-backup}
spec:
  schedule: {{ quote $backup.schedule }}
  timeZone: {{ quote $backup.timeZone }}
  suspend: {{ .Values.maintenance }}
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    metadata: {labels: {{ toJson $pod.metadata.labels }}}
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }}
      template: {{ toJson $pod }}
{{- end -}}

{{- define "vesta.toolsSelector" -}}
{{ set (include "vesta.selector" (list . "backup") | fromJson) "vesta/tools" "true" | toJson }}
{{- end -}}

{{- /* An idle pod that reaches a cluster's database, uploads and backups, also while the routers are stopped. */ -}}
{{- define "vesta.tools" -}}
{{- $pod := include "vesta.backupPod" (list . (list "idle")) | fromJson -}}
{{- $annotations := dict "checksum/config" (include "vesta.config" (list . "router") | sha256sum) -}}
{{- $_ := set $annotations "cluster-autoscaler.kubernetes.io/safe-to-evict" (not .Values.maintenance | toString) -}}
{{- $_ := merge $pod.metadata (dict "labels" (include "vesta.toolsSelector" . | fromJson) "annotations" $annotations) -}}
{{- $_ := unset $pod.spec "restartPolicy" -}}
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ include "vesta.fullname" . }}-tools}
spec:
  replicas: 1
  strategy: {type: Recreate}
  revisionHistoryLimit: {{ int .Values.pods.revisionHistoryLimit }}
  selector: {matchLabels: {{ include "vesta.toolsSelector" . }}}
  template: {{ toJson $pod }}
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

{{- define "vesta.backupNetworkPolicy" -}}
{{- $v := .Values -}}
{{- $ports := list 53 -}}
{{- if $v.postgresql.existingSecret -}}
  {{- range include "vesta.databasePorts" $v | fromJsonArray }}{{ $ports = append $ports (int .) }}{{ end -}}
{{- end -}}
{{- $usesBucket := or (dig "files" "s3_bucket" $v.s3.bucket $v.config) $v.backup.bucket -}}
{{- if $usesBucket -}}
  {{- $url := dig "files" "s3_endpoint" $v.s3.endpoint $v.config | default "https://s3" | urlParse -}}
  {{- $ports = append $ports (regexFind ":[0-9]+$" $url.host | trimPrefix ":" | default (ternary 443 80 (eq $url.scheme "https")) | int) -}}
{{- end -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ include "vesta.fullname" . }}-backup}
spec:
  podSelector: {matchLabels: {{ include "vesta.selector" (list . "backup") }}}
  policyTypes: [Ingress, Egress]
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        {{- range uniq $ports }}
        - {port: {{ . }}}
        {{- end }}
    {{- if $usesBucket }}{{ include "vesta.cloudIdentityEgress" . | nindent 4 }}{{ end }}
    {{- range $v.networkPolicy.extraEgress }}
    - {{ toJson . }}
    {{- end }}
{{- end -}}
