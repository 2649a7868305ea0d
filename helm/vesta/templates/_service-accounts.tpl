{{- /*
Applies the values of `serviceAccount` to the workloads that reach S3 or the database. The other workloads keep their own accounts, so that a
shared account never gets their rights. Takes a dict with `root` and `objects`, and changes `objects`.
*/ -}}
{{- define "vesta.applyServiceAccounts" -}}
{{- $shared := .root.Values.serviceAccount -}}
{{- range $workload := .objects -}}
  {{- $pod := dig "spec" "template" (dig "spec" "jobTemplate" "spec" "template" dict $workload) $workload -}}
  {{- $labels := dig "metadata" "labels" dict $pod -}}
  {{- $component := get $labels "app.kubernetes.io/component" -}}
  {{- $isOwn := eq (get $labels "app.kubernetes.io/name") (include "vesta.name" $.root) -}}
  {{- if and $isOwn (has $component (list "trial" "router" "manager" "migration" "backup")) -}}
    {{- $own := get $shared.components $component | default dict -}}
    {{- $existing := $own.existing | default (ternary $shared.existing "" (empty $own.annotations)) -}}
    {{- $annotations := merge (dict) ($own.annotations | default dict) $shared.annotations -}}
    {{- $name := printf "%s-%s" (include "vesta.fullname" $.root) $component -}}
    {{- $account := dict "release" $ "workload" $workload "pod" $pod "component" $component "name" $name -}}
    {{- if $existing -}}
      {{- include "vesta.useExistingAccount" (set $account "existing" (toString $existing)) -}}
    {{- else if $annotations -}}
      {{- include "vesta.annotateAccount" (set $account "annotations" $annotations) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Removes the chart's account, and binds its roles to the existing one. */ -}}
{{- define "vesta.useExistingAccount" -}}
{{- $_ := set .pod.spec "serviceAccountName" .existing -}}
{{- range $object := .release.objects -}}
  {{- range $object.subjects }}{{ if eq .name $.name }}{{ $_ := set . "name" $.existing }}{{ end }}{{ end -}}
  {{- if and (eq $object.kind "ServiceAccount") (eq $object.metadata.name $.name) -}}
    {{- $_ := set $.release "objects" (without $.release.objects $object) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Annotates the workload's account, and first creates one if there is none. */ -}}
{{- define "vesta.annotateAccount" -}}
{{- $account := dict -}}
{{- range .release.objects }}{{ if and (eq .kind "ServiceAccount") (eq .metadata.name $.name) }}{{ $account = . }}{{ end }}{{ end -}}
{{- if not $account -}}
  {{- $account = include "vesta.serviceAccount" (dict "root" .release.root "component" .component) | fromYaml -}}
  {{- with dig "annotations" "helm.sh/hook" "" .workload.metadata -}}
    {{- $weight := sub (dig "annotations" "helm.sh/hook-weight" 0 $.workload.metadata) 1 -}}
    {{- $_ := set $account.metadata "annotations" (include "vesta.hookAnnotations" (list . $weight) | fromJson) -}}
  {{- end -}}
  {{- $_ := set $account "vesta/part" (get .workload "vesta/part") -}}
  {{- $_ := set .release "objects" (append .release.objects $account) -}}
{{- end -}}
{{- $_ := merge $account.metadata (dict "annotations" .annotations) -}}
{{- $_ := set .pod.spec "serviceAccountName" .name -}}
{{- /* A cloud injects the identity when it admits a pod, so a change must replace the pods. */ -}}
{{- $_ := merge .pod.metadata (dict "annotations" (dict "checksum/service-account" (toJson .annotations | sha256sum))) -}}
{{- end -}}

{{- /* The egress rules by which a pod without an access key gets credentials for S3: STS for IRSA, and the agent of EKS Pod Identity. */ -}}
{{- define "vesta.cloudIdentityEgress" -}}
{{- if not (dig "files" "s3_access_key_id" .Values.s3.accessKeyId .Values.config) -}}
- ports: [{port: 443}]
- ports: [{port: 80}]
  to: [{ipBlock: {cidr: 169.254.170.23/32}}, {ipBlock: {cidr: "fd00:ec2::23/128"}}]
{{- end -}}
{{- end -}}
