{{- include "vesta.render" (list . "preflight") -}}

{{- /*
The first hook, in which the new image checks the new configuration. Its one pod has a container for each server workload, with that
workload's variables and files. Takes a dict with `root`, and the `own` and `extra` objects after `overrides`.
*/ -}}
{{- define "vesta.preflight" -}}
{{- $job := dict "root" .root "component" "preflight" "args" list "weight" -20 "backoffLimit" 0 -}}
{{- $pod := include "vesta.taskPod" $job | fromJson -}}
{{- $task := first $pod.spec.containers -}}
{{- $_ := set (set $pod.spec "containers" list) "volumes" list -}}
{{- $files := dict -}}
{{- range .own }}{{ if eq .kind "ConfigMap" }}{{ $_ := set $files .metadata.name (dig "data" "vesta.toml" "" .) }}{{ end }}{{ end -}}
{{- range $workload := .own -}}
  {{- range dig "spec" "template" "spec" "containers" list . -}}
    {{- $role := .args | default list | first -}}
    {{- $file := get $files $workload.metadata.name -}}
    {{- if and $file (eq .name "vesta") (has $role (list "serve" "session-router" "connection-manager" "bridge")) -}}
      {{- $container := pick . "image" "imagePullPolicy" "command" "securityContext" -}}
      {{- $_ := merge $container (pick $task "resources" "terminationMessagePolicy") -}}
      {{- $_ := set $container "name" (trimPrefix (printf "%s-" (include "vesta.fullname" $.root)) $workload.metadata.name) -}}
      {{- /* An older image prints this alias of the subcommand in its error. */ -}}
      {{- $_ := set $container "args" (list "config" "preflight (needs Vesta 0.1.2: raise image.tag, or set image.version=0.1.1)" $role) -}}
      {{- $check := dict "root" $.root "extra" $.extra "pod" $pod "container" $container "workload" $workload "server" . "file" $file -}}
      {{- include "vesta.preflightConfig" $check -}}
      {{- include "vesta.preflightVolumes" $check -}}
      {{- include "vesta.preflightVariables" $check -}}
      {{- $_ := set $pod.spec "containers" (append $pod.spec.containers $container) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and .root.Values.preflight.enabled $pod.spec.containers }}{{ include "vesta.hookJob" (set $job "template" $pod) }}{{ end -}}
{{- end -}}
