{{- /*
Renders every object. The files that begin with an underscore define them as plain YAML documents. This file adds the namespace and
the common labels, and applies `overrides`.
*/ -}}
{{- include "vesta.prepareValues" . -}}
{{- include "vesta.declareDatabase" . -}}
{{- include "vesta.declareBridges" . -}}
{{- include "vesta.validate" . -}}
{{- $parts := list "secrets" "renderedSecrets" "certificates" "postgresql" "services" "web" "console" "components" "bridges" "plugins" "networkPolicies" "backup" "monitoring" "probe" "test" -}}
{{- $parts = concat $parts (ternary (list "routers" "managers" "autoscaling" "migration") (list "trial") (not (empty .Values.postgresql.existingSecret))) -}}
{{- $own := dict "root" . "objects" list -}}
{{- range $parts }}{{ include "vesta.addPart" (list $own . $) }}{{ end -}}
{{- include "vesta.applyServiceAccounts" $own -}}
{{- include "vesta.finishObjects" $own -}}

{{- $extra := dict "root" . "objects" list -}}
{{- range .Values.extraObjects }}{{ $_ := set $extra "objects" (append $extra.objects (tpl (toYaml .) $ | fromYaml)) }}{{ end -}}
{{- include "vesta.finishObjects" $extra -}}

{{- /* These hooks are derived from the finished objects. */ -}}
{{- $hooks := dict "root" . "objects" list "own" $own.objects "extra" $extra.objects -}}
{{- include "vesta.addPart" (list $hooks "preflight" $hooks) -}}
{{- include "vesta.applyMaintenance" $hooks -}}
{{- include "vesta.addPart" (list $hooks "prepare" $hooks) -}}
{{- include "vesta.finishObjects" $hooks -}}

{{- range concat $hooks.own $extra.objects $hooks.objects }}
---
{{ toYaml . }}
{{- end }}
{{- $ids := concat $own.ids $extra.ids $hooks.ids }}
{{- range $name, $_ := (include "vesta.secretsSpec" . | fromJson).metadata }}{{ $ids = append $ids (printf "Secret/%s" $name) }}{{ end }}
{{- range $id, $_ := .Values.overrides }}
  {{- if not (has $id $ids) }}{{ fail (printf "overrides: there is no object %s. The objects are: %s" $id (join ", " $ids)) }}{{ end }}
{{- end }}
