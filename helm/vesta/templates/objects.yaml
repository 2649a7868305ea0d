{{- /*
Renders every object. The files that begin with an underscore define them as plain YAML documents. This file adds the namespace and
the common labels, and applies `overrides`.
*/ -}}
{{- include "vesta.declareBridges" . -}}
{{- include "vesta.validate" . -}}
{{- $parts := list "certificates" "services" "web" "console" "components" "bridges" "plugins" "networkPolicies" "monitoring" "test" -}}
{{- $parts = concat $parts (ternary (list "routers" "managers" "autoscaling" "migration") (list "trial") (not (empty .Values.postgresql.existingSecret))) -}}
{{- $objects := list -}}
{{- range $part := $parts -}}
  {{- range $document := splitList "\n---\n" (printf "\n%s" (include (printf "vesta.%s" $part) $)) -}}
    {{- $object := fromYaml $document -}}
    {{- with $object.Error }}{{ fail (printf "cannot render the %s: %s" $part .) }}{{ end -}}
    {{- if $object }}{{ $objects = append $objects $object }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- range .Values.extraObjects }}{{ $objects = append $objects (tpl (toYaml .) $ | fromYaml) }}{{ end -}}

{{- $ids := list -}}
{{- range $object := $objects -}}
  {{- $id := printf "%s/%s" $object.kind $object.metadata.name -}}
  {{- $ids = append $ids $id -}}
  {{- $_ := set $object.metadata "labels" (merge (dict) ($object.metadata.labels | default dict) (include "vesta.labels" $ | fromYaml)) -}}
  {{- if not (or $object.metadata.namespace (regexMatch "^Cluster." $object.kind)) -}}
    {{- $_ := set $object.metadata "namespace" (include "vesta.namespace" $) -}}
  {{- end -}}
  {{- $override := get $.Values.overrides $id | default dict -}}
  {{- $box := dict "node" (mergeOverwrite $object (deepCopy ($override.merge | default dict))) -}}
  {{- range $override.patch -}}
    {{- include "vesta.patch" (dict "box" $box "path" (splitList "/" .path | rest) "operation" . "id" $id) -}}
  {{- end }}
---
{{ toYaml $box.node }}
{{- end }}
{{- range $id, $_ := .Values.overrides }}
  {{- if not (has $id $ids) }}{{ fail (printf "overrides: there is no object %s. The objects are: %s" $id (join ", " $ids)) }}{{ end }}
{{- end }}
