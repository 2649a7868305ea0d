{{- define "vesta.name" -}}
{{ .Values.nameOverride | default .Chart.Name }}
{{- end -}}

{{- /* Short enough that a StatefulSet's revision label, which adds "-router-" and a hash, stays within 63 characters. */ -}}
{{- define "vesta.fullname" -}}
{{- $name := include "vesta.name" . -}}
{{- $default := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{ .Values.fullnameOverride | default $default | trunc 40 | trimSuffix "-" }}
{{- end -}}

{{- define "vesta.namespace" -}}
{{ .Values.namespaceOverride | default .Release.Namespace }}
{{- end -}}

{{- /* What follows a Service's name in its DNS name. */ -}}
{{- define "vesta.dnsSuffix" -}}
{{ include "vesta.namespace" . }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "vesta.labels" -}}
{{- $own := dict "app.kubernetes.io/name" (include "vesta.name" .) "app.kubernetes.io/instance" .Release.Name -}}
{{- $_ := set $own "app.kubernetes.io/version" .Chart.AppVersion -}}
{{- $_ := set $own "app.kubernetes.io/managed-by" .Release.Service -}}
{{- $_ := set $own "helm.sh/chart" (printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_") -}}
{{ merge $own .Values.commonLabels | toJson }}
{{- end -}}

{{- /* The labels that select pods, as JSON. Takes the root and a component. An empty component selects all pods of the release. */ -}}
{{- define "vesta.selector" -}}
{{- $root := first . -}}
{{- $labels := dict "app.kubernetes.io/name" (include "vesta.name" $root) "app.kubernetes.io/instance" $root.Release.Name -}}
{{- with last . }}{{ $_ := set $labels "app.kubernetes.io/component" . }}{{ end -}}
{{ toJson $labels }}
{{- end -}}

{{- /* The component whose pods accept clients. */ -}}
{{- define "vesta.frontend" -}}
{{ if .Values.postgresql.existingSecret }}manager{{ else }}trial{{ end }}
{{- end -}}

{{- /* The component whose pods accept `vesta ctl`. */ -}}
{{- define "vesta.backend" -}}
{{ if .Values.postgresql.existingSecret }}router{{ else }}trial{{ end }}
{{- end -}}

{{- /* All domains as a JSON list. Each has a `domain`, a `tlsSecret` and perhaps `modules`. */ -}}
{{- define "vesta.domains" -}}
{{- $domains := list -}}
{{- range prepend .Values.extraDomains (dict "domain" .Values.domain "tlsSecret" .Values.tls.existingSecret) -}}
  {{- $own := printf "%s-tls-%s" (include "vesta.fullname" $) (sha256sum .domain | trunc 8) -}}
  {{- $secret := ternary (.tlsSecret | default $.Values.tls.existingSecret) $own (eq $.Values.tls.mode "existingSecret") -}}
  {{- $domains = append $domains (set (deepCopy .) "tlsSecret" $secret) -}}
{{- end -}}
{{ toJson $domains }}
{{- end -}}

{{- /* The Secret with a role's certificate. Takes the root and the role. */ -}}
{{- define "vesta.roleSecret" -}}
{{- $root := first . -}}
{{- if eq $root.Values.internalTls.mode "existingSecret" -}}
{{ get $root.Values.internalTls.existingSecrets (last . | camelcase | untitle) }}
{{- else -}}
{{ include "vesta.fullname" $root }}-{{ last . }}-tls
{{- end -}}
{{- end -}}

{{- define "vesta.isHelm3" -}}
{{- if hasPrefix "v3." .Capabilities.HelmVersion.Version }}true{{ end -}}
{{- end -}}
