{{- /* The objects of the value `extraObjects`. */ -}}
{{- include "vesta.render" (list . "extraObjects") -}}
