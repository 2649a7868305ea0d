{{- /*
Applies `maintenance`. The chart never restores by itself, so no restart or sync can repeat a restore. Takes a dict with `root`, and the
`own` objects after `overrides`, which it changes.

Routers keep their StatefulSet at zero replicas, which preserves their membership. Workloads that cannot be ready without a server
are left out, and so is the migration, because the database may be broken.
*/ -}}
{{- define "vesta.applyMaintenance" -}}
{{- if .root.Values.maintenance -}}
{{- $kept := list -}}
{{- range .own -}}
  {{- $component := dig "spec" "template" "metadata" "labels" "app.kubernetes.io/component" "" . -}}
  {{- if eq $component "router" }}{{ $_ := set .spec "replicas" 0 }}{{ end -}}
  {{- if eq $component "trial" }}{{ include "vesta.idleTrial" (list $.root .spec.template) }}{{ end -}}
  {{- $isAutoscaler := has .kind (list "HorizontalPodAutoscaler" "ScaledObject") -}}
  {{- if not (or $isAutoscaler (regexMatch "^(manager|migration|probe|bridge-.*)$" $component)) }}{{ $kept = append $kept . }}{{ end -}}
{{- end -}}
{{- $_ := set . "own" $kept -}}
{{- end -}}
{{- end -}}

{{- /* The trial's own pod does a restore, because its StatefulSet replaces a lost claim. Takes the root and the pod template. */ -}}
{{- define "vesta.idleTrial" -}}
{{- $container := first (last .).spec.containers -}}
{{- $_ := set $container "args" (prepend (rest $container.args) "idle") -}}
{{- range list "ports" "startupProbe" "livenessProbe" "readinessProbe" }}{{ $_ := unset $container . }}{{ end -}}
{{- include "vesta.mountScratch" . -}}
{{- end -}}
