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
{{- /* _rendered-secrets.tpl replaces the Jobs for this image. */}}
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

{{- /* The `args` and `rules` for a spec, as JSON. RBAC cannot limit `create` to names. */ -}}
{{- define "vesta.secretsTask" -}}
{{- $rules := list (dict "apiGroups" (list "") "resources" (list "secrets") "verbs" (list "create")) -}}
{{- $rules = append $rules (dict "apiGroups" (list "") "resources" (list "secrets") "verbs" (list "get" "list" "update") "resourceNames" (keys .metadata | sortAlpha)) -}}
{{- if .internalTls }}{{ $rules = append $rules (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "list")) }}{{ end -}}
{{- with .marker }}{{ $rules = append $rules (dict "apiGroups" (list "") "resources" (list "configmaps") "verbs" (list "get") "resourceNames" (list .)) }}{{ end -}}
{{ dict "args" (list "kubernetes" "secrets" (toJson .)) "rules" $rules | toJson }}
{{- end -}}

{{- /* The argument of `vesta kubernetes secrets`, as JSON. `metadata` has an entry for every generated Secret. `given` lists the others. */ -}}
{{- define "vesta.secretsSpec" -}}
{{- $spec := dict "passwords" (include "vesta.generatedPasswords" . | fromYamlArray | default list) "domains" dict "metadata" dict -}}
{{- $given := list -}}
{{- if eq .Values.tls.mode "selfSigned" -}}
  {{- range include "vesta.domains" . | fromJsonArray -}}
    {{- if include "vesta.isGivenSecret" (list $ .tlsSecret) -}}
      {{- $given = append $given .tlsSecret -}}
    {{- else -}}
      {{- $_ := set $spec.domains .tlsSecret .domain -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $names := concat $spec.passwords (keys $spec.domains) -}}
{{- if eq .Values.internalTls.mode "helm" -}}
  {{- $tls := dict "ca" (printf "%s-ca" (include "vesta.fullname" .)) "roles" dict -}}
  {{- range list "days" "rotation" "caGeneration" }}{{ $_ := set $tls . (get $.Values.internalTls . | int) }}{{ end -}}
  {{- /* A trial gets all roles too, so that none is outdated when it becomes a cluster. */ -}}
  {{- range list "session-router" "connection-manager" "administrator" }}{{ $_ := set $tls.roles . (include "vesta.roleSecret" (list $ .)) }}{{ end -}}
  {{- /* The preflight check mounts the certificates, but connects to no pod. */ -}}
  {{- $selector := "app.kubernetes.io/name=%s,app.kubernetes.io/instance=%s,app.kubernetes.io/component!=preflight" -}}
  {{- $_ := set $tls "podSelector" (printf $selector (include "vesta.name" .) .Release.Name) -}}
  {{- with include "vesta.givenInternalSecrets" (list . $tls) | fromJsonArray -}}
    {{- $given = concat $given . -}}
  {{- else -}}
    {{- $_ := set $spec "internalTls" $tls -}}
    {{- $names = concat $names (list $tls.ca) (values $tls.roles) -}}
  {{- end -}}
{{- end -}}
{{- range $names -}}
  {{- $secret := include "vesta.overriddenSecret" (list $ .) | fromJson -}}
  {{- $_ := set $spec.metadata . (pick $secret.metadata "labels" "annotations") -}}
{{- end -}}
{{ set $spec "given" $given | toJson }}
{{- end -}}

{{- /* Not empty if `overrides` sets a TLS Secret's private key. The chart then renders that Secret. Takes the root and the name. */ -}}
{{- define "vesta.isGivenSecret" -}}
{{- $secret := include "vesta.overriddenSecret" . | fromJson -}}
{{- if or (dig "data" "tls.key" "" $secret) (dig "stringData" "tls.key" "" $secret) }}true{{ end -}}
{{- end -}}

{{- /* The given Secrets among those of the CA and the roles, as JSON. Takes the root and the spec's `internalTls`. */ -}}
{{- define "vesta.givenInternalSecrets" -}}
{{- $root := first . -}}
{{- $tls := last . -}}
{{- $given := list -}}
{{- range append (values $tls.roles) $tls.ca | sortAlpha -}}
  {{- if include "vesta.isGivenSecret" (list $root .) }}{{ $given = append $given . }}{{ end -}}
{{- end -}}
{{- range $role, $name := $tls.roles -}}
  {{- $isUsed := or $root.Values.postgresql.existingSecret (ne $role "connection-manager") -}}
  {{- if and $given $isUsed (not (has $name $given)) -}}
    {{- fail (printf "overrides: Secret/%s has a tls.key, so Secret/%s needs one too. Or remove that data: existing Secrets are kept" (first $given) $name) -}}
  {{- end -}}
{{- end -}}
{{ toJson $given }}
{{- end -}}

{{- /* vesta.secretOutline after `overrides`, as JSON. Takes the root and the Secret's name. */ -}}
{{- define "vesta.overriddenSecret" -}}
{{- $root := first . -}}
{{- $id := printf "Secret/%s" (last .) -}}
{{- $override := get $root.Values.overrides $id | default dict -}}
{{- $box := dict "node" (mergeOverwrite (include "vesta.secretOutline" $root | fromYaml) (deepCopy ($override.merge | default dict))) -}}
{{- range $override.patch -}}
  {{- include "vesta.patch" (dict "box" $box "path" (splitList "/" .path | rest) "operation" . "id" $id) -}}
{{- end -}}
{{ toJson $box.node }}
{{- end -}}

{{- /* The Secret with the key of the database's secrets. By default a trial has none, and keeps its key on its volume. */ -}}
{{- define "vesta.secretsKeySecret" -}}
{{- if .Values.secretsKey.existingSecret -}}
  {{- .Values.secretsKey.existingSecret -}}
{{- else if and .Values.postgresql.existingSecret (not (include "vesta.isPreviousImage" .)) -}}
  {{- include "vesta.fullname" . }}-secrets-key
{{- end -}}
{{- end -}}

{{- define "vesta.secretOutline" -}}
metadata:
  labels: {{ include "vesta.labels" . }}
  annotations:
    # Older charts rendered these Secrets. Each tool reads its annotation from the live object before it prunes.
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    argocd.argoproj.io/compare-options: IgnoreExtraneous
    kustomize.toolkit.fluxcd.io/prune: disabled
    # With these, Helm lets an older chart adopt the Secret.
    meta.helm.sh/release-name: {{ quote .Release.Name }}
    meta.helm.sh/release-namespace: {{ quote .Release.Namespace }}
data: {ca.crt: "", tls.crt: "", tls.key: ""}
{{- end -}}

{{- /* A server's ingress rule for the Jobs, which read from its metrics which certificates it has loaded. */ -}}
{{- define "vesta.certificateJobsIngress" -}}
{{- if eq .Values.internalTls.mode "helm" -}}
- ports: [{port: http}]
  from:
    - podSelector: {matchLabels: {{ include "vesta.selector" (list . "secrets") }}}
    - podSelector: {matchLabels: {{ include "vesta.selector" (list . "certificates") }}}
{{- end -}}
{{- end -}}
