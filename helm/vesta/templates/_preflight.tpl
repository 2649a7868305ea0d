{{- /* Passes the new file as an annotation, because the ConfigMap must not change yet. The ConfigMap shows that the release exists. */ -}}
{{- define "vesta.preflightConfig" -}}
{{- $annotation := printf "config.vesta/%s" .container.name -}}
{{- $_ := set .pod.metadata.annotations $annotation .file -}}
{{- $name := printf "%s.toml" .container.name -}}
{{- $new := dict "path" $name "fieldRef" (dict "fieldPath" (printf "metadata.annotations['%s']" $annotation)) -}}
{{- $installed := dict "name" (printf "%s-%s" (include "vesta.fullname" .root) (include "vesta.backend" .root)) "optional" true -}}
{{- $sources := list (dict "downwardAPI" (dict "items" (list $new))) (dict "configMap" $installed) -}}
{{- include "vesta.preflightMount" (list . (dict "projected" (dict "sources" $sources)) (dict "mountPath" "/preflight/config")) -}}
{{- $args := list (printf "--config=/preflight/config/%s" $name) "--installed=/preflight/config/vesta.toml" -}}
{{- $_ := set .container "args" (concat .container.args $args) -}}
{{- end -}}

{{- /* Mounts the server's Secrets and ConfigMaps as optional ones, so that the pod starts and can name what is missing. */ -}}
{{- define "vesta.preflightVolumes" -}}
{{- $volumes := dict -}}
{{- range .workload.spec.template.spec.volumes }}{{ $_ := set $volumes .name (deepCopy .) }}{{ end -}}
{{- range $mount := .server.volumeMounts -}}
  {{- $volume := get $volumes .name | default dict -}}
  {{- $source := $volume.secret | default $volume.configMap | default dict -}}
  {{- $input := dict "kind" (ternary "secret" "configMap" (hasKey $volume "secret")) "path" .mountPath "keys" list -}}
  {{- $_ := set (set $input "name" ($source.secretName | default $source.name)) "optional" $source.optional -}}
  {{- range $source.items }}{{ $_ := set $input "keys" (append $input.keys .key) }}{{ end -}}
  {{- /* A backup that is restored during maintenance has its administrator already. */ -}}
  {{- if and (eq .name "first-admin") (not $.root.Values.maintenance) -}}
    {{- $_ := set $input "usedMarker" (print "/preflight/config/" (include "vesta.firstAdminMarker" $.root)) -}}
  {{- end -}}
  {{- if include "vesta.preflightInput" (list $ $input) -}}
    {{- include "vesta.preflightMount" (list $ (dict $input.kind (set $source "optional" true)) $mount) -}}
  {{- end -}}
{{- end -}}
{{- range append (.root.Values.preflight.skip | default list) "vesta-data/" -}}
  {{- if contains "/" (toString .) }}{{ include "vesta.preflightInput" (list $ (dict "path" .)) }}{{ end -}}
{{- end -}}
{{- end -}}

{{- /* The same for the server's variables. */ -}}
{{- define "vesta.preflightVariables" -}}
{{- range $field := list "env" "envFrom" -}}
  {{- $entries := list -}}
  {{- range get $.server $field | default list | deepCopy -}}
    {{- $secret := (.valueFrom).secretKeyRef | default .secretRef -}}
    {{- $source := coalesce $secret (.valueFrom).configMapKeyRef .configMapRef | default dict -}}
    {{- $setsKeys := or (not .name) (hasPrefix "VESTA_" .name) (contains (printf "$(%s)" .name) (toJson $.server.env)) -}}
    {{- $input := dict "kind" (ternary "configMap" "secret" (empty $secret)) "keys" (list $source.key | compact) "setsKeys" $setsKeys -}}
    {{- $_ := unset ((.valueFrom).resourceFieldRef | default dict) "containerName" -}}
    {{- if or (not $source) (include "vesta.preflightInput" (list $ (merge $input $source))) -}}
      {{- $_ := set $source "optional" true -}}
      {{- $entries = append $entries . -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $.container $field $entries -}}
{{- end -}}
{{- end -}}

{{- /* Tells the check about a volume or a source of variables. Takes the check and the input. Prints "true" if the pod may read it. */ -}}
{{- define "vesta.preflightInput" -}}
{{- $check := first . -}}
{{- $input := last . -}}
{{- $argument := pick $input "path" "setsKeys" "usedMarker" -}}
{{- if not (and $input.name (include "vesta.existsBeforeRelease" (list $check $input.name))) -}}
  {{- $_ := set $argument "skipped" true -}}
{{- else if or (not $input.optional) $input.usedMarker -}}
  {{- $source := dict (ternary "secretName" "name" (eq $input.kind "secret")) $input.name "optional" true -}}
  {{- range uniq $input.keys }}{{ $_ := set $source "items" (append ($source.items | default list) (dict "key" . "path" .)) }}{{ end -}}
  {{- $probe := printf "/preflight/%d" (len $check.pod.spec.volumes) -}}
  {{- include "vesta.preflightMount" (list $check (dict $input.kind $source) (dict "mountPath" $probe)) -}}
  {{- $_ := merge $argument (dict "name" (printf "%s %s" (title $input.kind) $input.name) "probe" $probe "keys" $input.keys) -}}
{{- end -}}
{{- if or $argument.skipped $argument.probe -}}
  {{- $_ := set $check.container "args" (append $check.container.args (printf "--input=%s" (toJson $argument))) -}}
{{- end -}}
{{- if not $argument.skipped }}true{{ end -}}
{{- end -}}

{{- /*
Whether a Secret or ConfigMap is the user's, rather than one that the release will create or change. Takes the check and its name.
Operators create the Secrets that their objects name, or derive a name from the object's own.
*/ -}}
{{- define "vesta.existsBeforeRelease" -}}
{{- $root := (first .).root -}}
{{- $name := last . -}}
{{- $skipped := concat (toStrings $root.Values.preflight.skip) (include "vesta.generatedPasswords" $root | fromYamlArray | default list) -}}
{{- $exists := and (contains (quote $name) (toJson $root.Values)) (not (has $name $skipped)) -}}
{{- range (first .).extra -}}
  {{- $isDerived := and (contains "." .apiVersion) (hasPrefix (printf "%s-" .metadata.name) $name) -}}
  {{- if or $isDerived (contains (quote $name) (toJson (list .metadata.name .metadata.annotations .spec))) }}{{ $exists = false }}{{ end -}}
{{- end -}}
{{- if $exists }}true{{ end -}}
{{- end -}}

{{- /* Takes the check, a volume and its mount, and names both. */ -}}
{{- define "vesta.preflightMount" -}}
{{- $check := first . -}}
{{- $name := printf "input-%d" (len $check.pod.spec.volumes) -}}
{{- $_ := set $check.pod.spec "volumes" (append $check.pod.spec.volumes (set (index . 1) "name" $name)) -}}
{{- $_ := set $check.container "volumeMounts" (append ($check.container.volumeMounts | default list) (merge (dict "name" $name) (last .))) -}}
{{- end -}}
