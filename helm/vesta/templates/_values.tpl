{{- /*
Completes the values and corrects their types, in place. vesta.buildObjects and NOTES.txt call it first.

`helm upgrade --reuse-values` replaces this chart's defaults with the old chart's, so newer values are missing. A value that the user
set to null is missing too. `valuesVersion` tells the two apart, because it is reused with the other defaults.
*/ -}}
{{- define "vesta.prepareValues" -}}
{{- $newer := printf ">%s" (.Values.valuesVersion | default "0.1.1") -}}
{{- range $path, $value := .Files.Get "files/defaults.yaml" | fromYaml -}}
  {{- $table := $.Values -}}
  {{- range splitList "." $path | initial -}}
    {{- if not (get $table .) }}{{ $_ := set $table . dict }}{{ end -}}
    {{- $table = get $table . -}}
  {{- end -}}
  {{- $key := splitList "." $path | last -}}
  {{- if not (kindIs "invalid" (index $table $key)) -}}
    {{- include "vesta.correctType" (dict "table" $table "key" $key "path" $path "declared" $value) -}}
  {{- else if or (empty $value.default) (and (not (hasKey $table $key)) (semverCompare $newer $value.since)) -}}
    {{- $_ := set $table $key $value.default -}}
  {{- end -}}
{{- end -}}
{{- if include "vesta.isPreviousImage" . }}{{ include "vesta.adaptToPreviousImage" . }}{{ end -}}
{{- end -}}

{{- /* `--set` gives a fraction as a string, digits as an integer, and `{}` as a list of one empty string. */ -}}
{{- define "vesta.correctType" -}}
{{- $value := get .table .key -}}
{{- if kindIs "string" .declared.default -}}
  {{- $_ := set .table .key (include "vesta.text" (list .path $value)) -}}
{{- else if and (kindIs "float64" .declared.default) (kindIs "string" $value) -}}
  {{- $number := float64 $value -}}
  {{- if lt $number (dig "minimum" $number .declared) }}{{ fail (printf "%s must be at least %v" .path .declared.minimum) }}{{ end -}}
  {{- if gt $number (dig "maximum" $number .declared) }}{{ fail (printf "%s must be at most %v" .path .declared.maximum) }}{{ end -}}
  {{- $_ := set .table .key $number -}}
{{- else -}}
  {{- if kindIs "slice" $value }}{{ $_ := set .table .key (without $value "") }}{{ end -}}
  {{- if ne .path "extraObjects" }}{{ include "vesta.correctTextFields" . }}{{ end -}}
{{- end -}}
{{- end -}}

{{- /* Converts the fields in which Kubernetes accepts only strings, at any depth. Takes a dict with `table`, `key` and `path`. */ -}}
{{- define "vesta.correctTextFields" -}}
{{- $value := get .table .key -}}
{{- if or (eq .key "config") (kindIs "invalid" $value) -}}
  {{- /* The server converts its own keys. */ -}}
{{- else if kindIs "map" $value -}}
  {{- $isText := regexMatch "(?i)(labels|annotations|nodeSelector)$" .key -}}
  {{- range $key, $_ := $value -}}
    {{- include "vesta.correctTextFields" (dict "table" $value "key" $key "path" (printf "%s.%s" $.path $key) "isText" $isText) -}}
  {{- end -}}
{{- else if kindIs "slice" $value -}}
  {{- $isText := has .key (list "args" "command" "values" "pullSecrets") -}}
  {{- $items := list -}}
  {{- range $value -}}
    {{- $box := dict "item" . -}}
    {{- include "vesta.correctTextFields" (dict "table" $box "key" "item" "path" $.path "isText" $isText) -}}
    {{- $items = append $items $box.item -}}
  {{- end -}}
  {{- $_ := set .table .key $items -}}
{{- else if or .isText (regexMatch "^(name|key|secretName|.+Secret)$" .key) (and (eq .key "value") (or .table.name .table.key)) -}}
  {{- $_ := set .table .key (include "vesta.text" (list .path $value)) -}}
{{- end -}}
{{- end -}}

{{- /* A scalar as text. Takes its path and the scalar. Helm reads stored numbers as floats, which are exact only below 2^53. */ -}}
{{- define "vesta.text" -}}
{{- $value := last . -}}
{{- if and (kindIs "float64" $value) (ge $value 9007199254740992.0) -}}
  {{- fail (printf "%s has too many digits for a number. Quote it, or use --set-string" (first .)) -}}
{{- end -}}
{{- ternary $value (toJson $value) (kindIs "string" $value) -}}
{{- end -}}
