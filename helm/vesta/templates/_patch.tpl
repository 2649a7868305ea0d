{{- /* Applies one JSON patch `operation` (RFC 6902) at `path`, a list of steps, to `box.node`. Prints nothing. */ -}}
{{- define "vesta.patch" -}}
{{- $node := .box.node -}}
{{- $step := first .path | replace "~1" "/" | replace "~0" "~" -}}
{{- $op := ternary .operation.op "descend" (eq (len .path) 1) -}}
{{- $missing := printf "overrides: %s has no path %s" .id .operation.path -}}
{{- $child := dict "node" .operation.value -}}
{{- if kindIs "map" $node -}}
  {{- if not (or (hasKey $node $step) (eq $op "add")) }}{{ fail $missing }}{{ end -}}
  {{- if eq $op "descend" -}}
    {{- $_ := set $child "node" (get $node $step) -}}
    {{- include "vesta.patch" (dict "box" $child "path" (rest .path) "operation" .operation "id" .id) -}}
  {{- end -}}
  {{- if eq $op "remove" }}{{ $_ := unset $node $step }}{{ else }}{{ $_ := set $node $step $child.node }}{{ end -}}
{{- else if and (kindIs "slice" $node) (regexMatch "^(-|[0-9]+)$" $step) -}}
  {{- $at := ternary (len $node) (atoi $step) (eq $step "-") -}}
  {{- $after := ternary $at (add1 $at | int) (eq $op "add") -}}
  {{- if gt $after (len $node) }}{{ fail $missing }}{{ end -}}
  {{- if eq $op "descend" -}}
    {{- $_ := set $child "node" (index $node $at) -}}
    {{- include "vesta.patch" (dict "box" $child "path" (rest .path) "operation" .operation "id" .id) -}}
  {{- end -}}
  {{- $_ := set .box "node" (concat (slice $node 0 $at) (ternary (list) (list $child.node) (eq $op "remove")) (slice $node $after)) -}}
{{- else -}}
  {{- fail $missing -}}
{{- end -}}
{{- end -}}
