{{- /* Declares each bridge as a component. It changes the values, so it must run before everything else. */ -}}
{{- define "vesta.declareBridges" -}}
{{- range .Values.bridges -}}
  {{- $_ := set $.Values.components "external" (append $.Values.components.external (pick . "domain" "existingSecret")) -}}
{{- end -}}
{{- end -}}

{{- /* The entries of [[plugins.grpc]] for the chart's own plug-ins, as JSON. */ -}}
{{- define "vesta.pluginEntries" -}}
{{- $entries := list -}}
{{- range .Values.plugins -}}
  {{- $url := printf "http://%s-plugin-%s.%s:%d" (include "vesta.fullname" $) .name (include "vesta.dnsSuffix" $) (int .port) -}}
  {{- $entries = append $entries (merge (dict "name" .name "url" $url) (.config | default dict)) -}}
{{- end -}}
{{ toJson $entries }}
{{- end -}}
