{{- include "vesta.render" (list . "networkPolicies") -}}

{{- /* One NetworkPolicy per server component. Egress to services outside the release is limited by port. */ -}}
{{- define "vesta.networkPolicies" -}}
{{- $v := .Values -}}
{{- $policy := $v.networkPolicy -}}
{{- range $component := ternary (list (include "vesta.frontend" .) (include "vesta.backend" .) | uniq) (list) $policy.enabled }}
{{- $ports := list -}}
{{- if eq $component "router" -}}
  {{- $ports = include "vesta.databasePorts" $v | fromJsonArray -}}
  {{- if or $v.routers.followStatefulSet $v.routers.zoneAware }}{{ $ports = concat $ports $policy.apiServerPorts }}{{ end -}}
{{- else -}}
  {{- if or $v.redis.existingSecret $v.config.redis }}{{ $ports = $policy.redisPorts }}{{ end -}}
  {{- if $v.managers.podDeletionCost }}{{ $ports = concat $ports $policy.apiServerPorts }}{{ end -}}
{{- end -}}
{{- if and (ne $component "manager") (or $v.authentication.ldapSecret $v.authentication.oidcSecret $v.config.authentication) -}}
  {{- $ports = concat $ports $v.authentication.egressPorts -}}
{{- end -}}
{{- if and (ne $component "manager") (dig "smtp" "host" $v.smtp.host $v.config) }}{{ $ports = append $ports (include "vesta.smtpPort" $) }}{{ end -}}
{{- range ternary (list) $v.plugins (eq $component "manager") }}{{ $ports = append $ports .port }}{{ end -}}
{{- $usesBucket := and (or (ne $component "router") $v.s3.routers) (dig "files" "s3_bucket" $v.s3.bucket $v.config) -}}
{{- $usesBucket = or $usesBucket (and (eq $component "trial") $v.backup.bucket) -}}
{{- $s3 := ternary "" (dig "files" "s3_endpoint" $v.s3.endpoint $v.config | default "https://s3") (empty $usesBucket) -}}
{{- $urls := list (dig "telemetry" "otlp" $v.telemetry.otlp.endpoint $v.config) $s3 -}}
{{- if ne $component "manager" -}}
  {{- $urls = concat $urls (include "vesta.appUrls" $v | fromJsonArray) -}}
  {{- range $v.apps.egressPorts }}{{ $ports = append $ports . }}{{ end -}}
{{- end -}}
{{- range compact $urls -}}
  {{- $port := regexFind ":[0-9]+$" (urlParse .).host | trimPrefix ":" -}}
  {{- $ports = append $ports ($port | default (ternary 443 80 (hasPrefix "https" .))) -}}
{{- end -}}
{{- $numbers := list -}}
{{- range $ports }}{{ $numbers = append $numbers (int .) }}{{ end }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ include "vesta.fullname" $ }}-{{ $component }}}
spec:
  podSelector: {matchLabels: {{ include "vesta.selector" (list $ $component) }}}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- if ne $component "router" }}
    - ports: [{port: starttls}, {port: direct-tls}]
    {{- if $v.federation.enabled }}
    - ports: [{port: federation}, {port: federation-tls}]
    {{- end }}
    {{- if $v.proxy.enabled }}
    - ports: [{port: bytestreams}]
    {{- end }}
    {{- if $v.components.external }}
    - ports: [{port: components}]
      from: {{ toJson $v.components.from }}
    {{- end }}
    - ports: [{port: web}]
      {{- with $policy.webFrom }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
    {{- if ne $component "manager" }}
    - ports: [{port: console}{{ if include "vesta.consoleCertificate" $ }}, {port: console-https}{{ end }}]
      {{- with $policy.consoleFrom }}
      from: {{ concat . $v.apps.backEnd.from | toJson }}
      {{- end }}
    - ports: [{port: grpc}]
      from:
        - podSelector: {matchLabels: {{ include "vesta.selector" (list $ "") }}}
        {{- range $policy.administrationFrom }}
        - {{ toJson . }}
        {{- end }}
    {{- end }}
    {{- include "vesta.certificateJobsIngress" $ | nindent 4 }}
    {{- with $policy.metricsFrom }}
    - ports: [{port: http}]
      from: {{ toJson . }}
    {{- end }}
  egress:
    - ports:
        - {port: 53, protocol: UDP}
        - {port: 53}
        {{- range uniq $numbers }}
        - {port: {{ . }}}
        {{- end }}
    {{- if ne $component "trial" }}
    - ports: [{port: 5280}]
      to: [{podSelector: {matchLabels: {{ include "vesta.selector" (list $ "router") }}}}]
    {{- end }}
    {{- if and $v.federation.enabled (ne $component "router") }}
    - ports:
        {{- range $v.federation.egressPorts }}
        - {port: {{ int . }}}
        {{- else }}
        - {protocol: TCP}
        {{- end }}
    {{- end }}
    {{- if $usesBucket }}{{ include "vesta.cloudIdentityEgress" $ | nindent 4 }}{{ end }}
    {{- range $policy.extraEgress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- end -}}
