{{- include "vesta.render" (list . "renderedSecrets") -}}

{{- /*
The two cases in which certificates are part of the release, as in chart 0.1.1:
  - The previous image cannot create them inside the cluster.
  - Helm 3 cannot roll back to a Secret that exists but is missing from the current revision. So the Secrets that Helm has created stay.
*/ -}}
{{- define "vesta.renderedSecrets" -}}
{{- $mustCreate := include "vesta.isPreviousImage" . -}}
{{- if or $mustCreate (and .Release.IsUpgrade (include "vesta.isHelm3" .)) -}}
  {{- range $name, $domain := (include "vesta.secretsSpec" . | fromJson).domains -}}
    {{- $live := lookup "v1" "Secret" (include "vesta.namespace" $) $name -}}
    {{- if or $mustCreate (include "vesta.isCreatedByHelm" (list $ $live)) -}}
      {{- $data := or $live.data (genSelfSignedCert $domain nil (list $domain) 3650 | include "vesta.tlsData" | fromJson) -}}
      {{- include "vesta.renderedSecret" (dict "root" $ "name" $name "data" $data) -}}
    {{- end -}}
  {{- end -}}
  {{- if (include "vesta.secretsSpec" . | fromJson).internalTls }}{{ include "vesta.renderedInternalTls" . }}{{ end -}}
{{- end -}}
{{- end -}}

{{- /* The CA and the roles. They leave the release when the CA is replaced, so that Helm cannot undo a step of the replacement. */ -}}
{{- define "vesta.renderedInternalTls" -}}
{{- $mustCreate := include "vesta.isPreviousImage" . -}}
{{- $tls := (include "vesta.secretsSpec" . | fromJson).internalTls -}}
{{- if not .Values.postgresql.existingSecret }}{{ $_ := unset $tls.roles "connection-manager" }}{{ end -}}
{{- $liveCa := lookup "v1" "Secret" (include "vesta.namespace" .) $tls.ca -}}
{{- if or $mustCreate (and (not $tls.caGeneration) (include "vesta.isCreatedByHelm" (list . $liveCa))) -}}
  {{- $ca := or $liveCa.data (genCA "Vesta cluster CA" 7300 | include "vesta.tlsData" | fromJson) -}}
  {{- include "vesta.renderedSecret" (dict "root" . "name" $tls.ca "data" $ca) -}}
  {{- range $role, $name := $tls.roles -}}
    {{- $live := lookup "v1" "Secret" (include "vesta.namespace" $) $name -}}
    {{- $hasCa := eq (dig "data" "ca.crt" "" $live | b64dec | nospace) (get $ca "tls.crt" | b64dec | nospace) -}}
    {{- if or $mustCreate $hasCa -}}
      {{- include "vesta.renderedRole" (dict "root" $ "name" $name "role" $role "ca" $ca "live" (ternary $live (dict) $hasCa)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /*
Renews by the same rule as the Job, because Helm applies this Secret after the Job has run. Takes a dict with `root`, `name`, `role`,
the data of the `ca`, and the `live` Secret.
*/ -}}
{{- define "vesta.renderedRole" -}}
{{- $days := int .root.Values.internalTls.days -}}
{{- $settings := printf "rotation=%d,days=%d" (int .root.Values.internalTls.rotation) $days -}}
{{- $now := now | unixEpoch | atoi -}}
{{- $data := .live.data -}}
{{- $renewAfter := dig "metadata" "annotations" "vesta-renew-after" "0" .live | atoi -}}
{{- if or (ge $now $renewAfter) (ne (dig "metadata" "annotations" "vesta-settings" "" .live) $settings) -}}
  {{- $ca := buildCustomCert (get .ca "tls.crt") (get .ca "tls.key") -}}
  {{- $issued := genSignedCert .role nil (list "node.vesta" (printf "%s.node.vesta" .role)) $days $ca -}}
  {{- $data = set (include "vesta.tlsData" $issued | fromJson) "ca.crt" (get .ca "tls.crt") -}}
  {{- $renewAfter = add $now (mul $days 43200) -}}
{{- end -}}
{{- $annotations := dict "vesta-settings" $settings "vesta-renew-after" (toString $renewAfter) -}}
{{- include "vesta.renderedSecret" (dict "root" .root "name" .name "data" $data "annotations" $annotations) -}}
{{- end -}}

{{- /* Takes a dict with `root`, `name`, `data` and perhaps `annotations`. Flux must not take the CronJob's renewals for drift. */ -}}
{{- define "vesta.renderedSecret" -}}
{{- $keep := (include "vesta.secretOutline" .root | fromYaml).metadata.annotations }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ .name }}
  annotations: {{ merge (dict "helm.toolkit.fluxcd.io/driftDetection" "disabled") $keep (.annotations | default dict) | toJson }}
data: {{ toJson .data }}
{{- end -}}

{{- define "vesta.tlsData" -}}
{{ dict "tls.crt" (b64enc .Cert) "tls.key" (b64enc .Key) | toJson }}
{{- end -}}

{{- /* Helm creates RSA keys, and the Job does not. Takes the root and a Secret. */ -}}
{{- define "vesta.isCreatedByHelm" -}}
{{- $owner := dig "metadata" "annotations" "meta.helm.sh/release-name" "" (last .) -}}
{{- if and (eq $owner (first .).Release.Name) (dig "data" "tls.key" "" (last .) | b64dec | contains "BEGIN RSA") }}true{{ end -}}
{{- end -}}
