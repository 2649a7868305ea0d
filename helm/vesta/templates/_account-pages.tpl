{{- /* The files of [account_pages] and [smtp] that a component mounts, as a YAML list. Takes the root and the component. */ -}}
{{- define "vesta.accountPageFiles" -}}
{{- $v := (first .).Values -}}
{{- if ne (last .) "manager" -}}
{{- with ($v.accountPages).logoSecret }}
- {secret: {{ quote . }}, name: logo, file: {{ $v.accountPages.logoKey | default "logo.svg" | quote }}, table: account_pages, key: logo}
{{- end }}
{{- with and ($v.smtp).host ($v.smtp).existingSecret }}
- {secret: {{ quote . }}, name: smtp, file: password, table: smtp, key: password_file}
{{- end }}
{{- with and ($v.smtp).host ($v.smtp).caSecret }}
- {secret: {{ quote . }}, name: smtp-ca, file: ca.crt, table: smtp, key: ca}
{{- end }}
{{- end -}}
{{- end -}}

{{- define "vesta.smtpPort" -}}
{{- $smtp := merge (dict) (.Values.config.smtp | default dict) .Values.smtp -}}
{{ $smtp.port | default (get (dict "tls" 465 "none" 25) (toString $smtp.security)) | default 587 }}
{{- end -}}

{{- /* The tables [account_pages] and [smtp] of a router, as JSON. Takes the root and the component. */ -}}
{{- define "vesta.accountPageConfig" -}}
{{- $v := (first .).Values -}}
{{- $config := dict -}}
{{- with ($v.accountPages).name }}{{ $_ := set $config "account_pages" (dict "name" .) }}{{ end -}}
{{- if eq (toString ($v.accountPages).enabled) "false" }}{{ $_ := set $config "account_pages" (dict "enabled" false) }}{{ end -}}
{{- if ($v.smtp).host -}}
  {{- if not $v.smtp.from }}{{ fail "smtp.from is required with smtp.host" }}{{ end -}}
  {{- if ne (empty $v.smtp.username) (empty $v.smtp.existingSecret) }}{{ fail "set both smtp.username and smtp.existingSecret" }}{{ end -}}
  {{- $_ := set $config "smtp" dict -}}
  {{- range $key, $value := omit $v.smtp "existingSecret" "caSecret" }}{{ if $value }}{{ $_ := set $config.smtp $key $value }}{{ end }}{{ end -}}
{{- end -}}
{{- range include "vesta.accountPageFiles" . | fromYamlArray -}}
  {{- $_ := merge $config (dict .table (dict .key (printf "/etc/vesta/%s/%s" .name .file))) -}}
{{- end -}}
{{ toJson $config }}
{{- end -}}
