{{- /* Parses YAML documents, and appends them to `objects`. Takes a dict with `objects`, a part's name, and its argument. */ -}}
{{- define "vesta.addPart" -}}
{{- $group := first . -}}
{{- $part := index . 1 -}}
{{- range splitList "\n---\n" (printf "\n%s" (include (printf "vesta.%s" $part) (last .))) -}}
  {{- $object := fromYaml . -}}
  {{- with $object.Error }}{{ fail (printf "cannot render the %s: %s" $part .) }}{{ end -}}
  {{- if $object }}{{ $_ := set $group "objects" (append $group.objects $object) }}{{ end -}}
{{- end -}}
{{- end -}}

{{- /* Adds the namespace and the common labels, and applies `overrides`. Takes a dict with `root` and `objects`, and sets its `ids`. */ -}}
{{- define "vesta.finishObjects" -}}
{{- $root := .root -}}
{{- $ids := list -}}
{{- $finished := list -}}
{{- range $object := .objects -}}
  {{- $id := printf "%s/%s" $object.kind $object.metadata.name -}}
  {{- $ids = append $ids $id -}}
  {{- $_ := set $object.metadata "labels" (merge (dict) ($object.metadata.labels | default dict) (include "vesta.labels" $root | fromYaml)) -}}
  {{- if not (or $object.metadata.namespace (regexMatch "^Cluster." $object.kind)) -}}
    {{- $_ := set $object.metadata "namespace" (include "vesta.namespace" $root) -}}
  {{- end -}}
  {{- $override := get $root.Values.overrides $id | default dict -}}
  {{- $box := dict "node" (mergeOverwrite $object (deepCopy ($override.merge | default dict))) -}}
  {{- range $override.patch -}}
    {{- include "vesta.patch" (dict "box" $box "path" (splitList "/" .path | rest) "operation" . "id" $id) -}}
  {{- end -}}
  {{- include "vesta.addJobSuffix" $box.node -}}
  {{- $finished = append $finished $box.node -}}
{{- end -}}
{{- $_ := set (set . "objects" $finished) "ids" $ids -}}
{{- end -}}
