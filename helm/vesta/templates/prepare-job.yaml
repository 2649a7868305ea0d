{{- include "vesta.render" (list . "prepare") -}}

{{- /*
The last hook before an upgrade or rollback. It releases the ownership of replica counts, expands claims, and replaces the immutable
claim templates. Takes a dict with `root`, and the `own` objects after `overrides`.
*/ -}}
{{- define "vesta.prepare" -}}
{{- $plan := dict "workloads" list -}}
{{- $names := dict "Deployment" list "StatefulSet" list -}}
{{- $claims := list -}}
{{- range $object := .own -}}
  {{- if hasKey $names .kind -}}
    {{- $workload := merge (dict "kind" .kind "name" .metadata.name) (pick .spec "selector" "replicas" "volumeClaimTemplates") -}}
    {{- $_ := set $plan "workloads" (append $plan.workloads $workload) -}}
    {{- $_ := set $names .kind (append (get $names .kind) .metadata.name) -}}
    {{- /* The Job validates new claim templates in a dry run under this name. */ -}}
    {{- if .spec.volumeClaimTemplates }}{{ $_ := set $names .kind (append (get $names .kind) (print .metadata.name "-check")) }}{{ end -}}
    {{- range $template := .spec.volumeClaimTemplates -}}
      {{- range until (int $object.spec.replicas) -}}
        {{- $claims = append $claims (printf "%s-%s-%d" $template.metadata.name $object.metadata.name .) -}}
      {{- end -}}
    {{- end -}}
  {{- else if eq .kind "ScaledObject" -}}
    {{- $_ := set $plan "replacedAutoscaler" .metadata.name -}}
  {{- end -}}
{{- end -}}
{{- $rules := list -}}
{{- range include "vesta.prepareRules" (merge $names (dict "claims" $claims "autoscaler" $plan.replacedAutoscaler)) | fromYamlArray -}}
  {{- /* A rule without names would apply to all objects. */ -}}
  {{- if .resourceNames }}{{ $rules = append $rules . }}{{ end -}}
{{- end -}}
{{- $job := dict "root" .root "component" "prepare" "events" "pre-upgrade,pre-rollback" "weight" 10 "backoffLimit" 1 "rules" $rules -}}
{{- $_ := set $job "args" (list "kubernetes" "prepare-upgrade" (toJson $plan)) -}}
{{- if .root.Values.prepareUpgrades }}{{ include "vesta.hookJob" (set $job "showLog" true) }}{{ end -}}
{{- end -}}

{{- define "vesta.prepareRules" -}}
- {apiGroups: [apps], resources: [deployments], resourceNames: {{ toJson .Deployment }}, verbs: [get, patch]}
- {apiGroups: [apps], resources: [statefulsets], resourceNames: {{ toJson .StatefulSet }}, verbs: [get, patch, delete, create]}
- {apiGroups: [""], resources: [persistentvolumeclaims], resourceNames: {{ toJson .claims }}, verbs: [get, patch]}
- {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], resourceNames: {{ list .autoscaler | compact | toJson }}, verbs: [delete]}
{{- end -}}
