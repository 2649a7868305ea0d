{{- include "vesta.render" (list . "secrets") -}}

{{- /*
The Secrets that `vesta kubernetes secrets` creates inside the cluster, so that no rendered object holds a random value.
  Job NAME-secrets            creates missing Secrets first of all. It waits for no pod, so it cannot block an upgrade that repairs one
  Job NAME-certificates       replaces the CA after an upgrade
  CronJob NAME-certificates   renews certificates between upgrades, and completes an interrupted replacement
*/ -}}
{{- define "vesta.secrets" -}}
{{- $all := include "vesta.secretsSpec" . | fromJson -}}
{{- range $all.given }}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {name: {{ . }}}
data: {ca.crt: "", tls.crt: "", tls.key: ""}
---
{{- end }}
{{- $all = omit $all "given" }}
{{- /* rendered-secrets.yaml replaces the Jobs for this image. */}}
{{- if include "vesta.isPreviousImage" . }}{{ $all = dict }}{{ end }}
{{- if $all.metadata }}
{{ include "vesta.secretsJob" (list . $all) }}
{{- end }}
{{- if or $all.domains $all.internalTls }}
{{- $certificates := omit (deepCopy $all) "passwords" }}
{{- range $all.passwords }}{{ $_ := unset $certificates.metadata . }}{{ end }}
---
{{ include "vesta.certificateJobs" (list . $certificates) }}
{{- end }}
{{- end -}}

{{- /* Takes the root and a spec. The Job restores the Secrets that are pruned after its marker, an empty ConfigMap, is applied. */ -}}
{{- define "vesta.secretsJob" -}}
{{- $events := "pre-install,pre-upgrade,pre-rollback" -}}
{{- $marker := printf "%s-secrets-marker" (include "vesta.fullname" (first .)) -}}
{{- $job := include "vesta.secretsTask" (set (deepCopy (last .)) "marker" $marker) | fromJson -}}
{{- $_ := merge $job (dict "component" "secrets" "events" $events "weight" -10) -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $marker }}
  labels: {app.kubernetes.io/component: secrets}
  annotations: {{ include "vesta.hookAnnotations" (list $events -11) }}
---
{{ include "vesta.hookJob" (set $job "root" (first .)) }}
{{- end -}}

{{- /* Takes the root and a spec. */ -}}
{{- define "vesta.certificateJobs" -}}
{{- $root := first . -}}
{{- $spec := last . -}}
{{- $task := include "vesta.secretsTask" $spec | fromJson -}}
{{- $pod := dict "root" $root "component" "certificates" "args" (append $task.args "--replace-ca") "apiAccess" true -}}
{{ include "vesta.taskAccess" (dict "root" $root "component" "certificates" "rules" $task.rules) }}
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: {{ include "vesta.fullname" $root | trunc 39 | trimSuffix "-" }}-certificates}
spec:
  schedule: {{ quote $root.Values.internalTls.schedule }}
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 1800
  successfulJobsHistoryLimit: 1
  jobTemplate:
    metadata: {labels: {{ merge (include "vesta.selector" (list $root "certificates") | fromJson) $root.Values.commonLabels | toJson }}}
    spec:
      activeDeadlineSeconds: 1800
      backoffLimit: 4
      template: {{ include "vesta.taskPod" $pod }}
{{- if ($spec.internalTls).caGeneration }}
---
{{ include "vesta.hookJob" (set $pod "events" "post-install,post-upgrade") }}
{{- end }}
{{- end -}}
