{{- /* The container ports for other servers, components and file transfers, as JSON. */ -}}
{{- define "vesta.peerPorts" -}}
{{- $ports := ternary (dict "federation" 5269 "federation-tls" 5270) (dict) .Values.federation.enabled -}}
{{- if .Values.components.external }}{{ $_ := set $ports "components" 5275 }}{{ end -}}
{{- if .Values.proxy.enabled }}{{ $_ := set $ports "bytestreams" 7777 }}{{ end -}}
{{ toJson $ports }}
{{- end -}}

{{- /* Takes the root and a virtual host's domain. The names that its certificate and SRV records must cover, as JSON. */ -}}
{{- define "vesta.publicNames" -}}
{{- $v := (first .).Values -}}
{{- $domain := last . -}}
{{- $names := list $domain -}}
{{- if $v.federation.enabled -}}
  {{- $modules := dict "muc" (dict "subdomain" "rooms") "pubsub" (dict "subdomain" "pubsub") -}}
  {{- $_ := mergeOverwrite $modules (deepCopy ($v.config.modules | default dict)) -}}
  {{- range $v.extraDomains }}{{ if eq .domain $domain }}{{ $_ := mergeOverwrite $modules (deepCopy (.modules | default dict)) }}{{ end }}{{ end -}}
  {{- range concat (list $modules.muc.subdomain $modules.pubsub.subdomain) (toStrings $modules.muc.additional_services) | uniq -}}
    {{- $names = append $names (printf "%v.%s" . $domain) -}}
  {{- end -}}
  {{- range $v.components.external }}{{ if hasSuffix (printf ".%s" $domain) .domain }}{{ $names = append $names .domain }}{{ end }}{{ end -}}
{{- end -}}
{{ toJson $names }}
{{- end -}}
