{{- /*
Certificates for clients and between pods. Those that Helm creates are read back from the cluster, so that an upgrade keeps them.
No pod mounts the Secret with the CA's key.
*/ -}}
{{- define "vesta.certificates" -}}
{{- range include "vesta.domains" . | fromJsonArray }}
{{- if eq $.Values.tls.mode "selfSigned" }}
---
{{ include "vesta.selfSignedSecret" (list $ .) }}
{{- else if eq $.Values.tls.mode "certManager" }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: {{ .tlsSecret }}}
spec:
  secretName: {{ .tlsSecret }}
  dnsNames: {{ include "vesta.publicNames" (list $ .domain) }}
  issuerRef: {{ toJson $.Values.tls.issuerRef }}
{{- end }}
{{- end }}
{{- $roles := list "session-router" "administrator" }}
{{- if .Values.postgresql.existingSecret }}{{ $roles = append $roles "connection-manager" }}{{ end }}
{{- if eq .Values.internalTls.mode "helm" }}
{{ include "vesta.helmRoleSecrets" (list . $roles) }}
{{- else if eq .Values.internalTls.mode "certManager" }}
{{ include "vesta.certManagerRoles" (list . $roles) }}
{{- end }}
{{- end -}}

{{- /* Takes the root and an entry of vesta.domains. */ -}}
{{- define "vesta.selfSignedSecret" -}}
{{- $host := last . -}}
{{- $data := (lookup "v1" "Secret" (include "vesta.namespace" (first .)) $host.tlsSecret).data -}}
{{- if not $data -}}
  {{- $made := genSelfSignedCert $host.domain nil (list $host.domain) 3650 -}}
  {{- $data = dict "tls.crt" (b64enc $made.Cert) "tls.key" (b64enc $made.Key) -}}
{{- end -}}
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {name: {{ $host.tlsSecret }}}
data: {{ toJson $data }}
{{- end -}}

{{- /* Takes the root and the roles. */ -}}
{{- define "vesta.helmRoleSecrets" -}}
{{- $root := first . -}}
{{- $namespace := include "vesta.namespace" $root -}}
{{- $caName := printf "%s-ca" (include "vesta.fullname" $root) -}}
{{- $ca := "" -}}
{{- with (lookup "v1" "Secret" $namespace $caName).data -}}
  {{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") -}}
{{- else -}}
  {{- $ca = genCA "Vesta cluster CA" 7300 -}}
{{- end -}}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata: {name: {{ $caName }}}
data: {tls.crt: {{ b64enc $ca.Cert | quote }}, tls.key: {{ b64enc $ca.Key | quote }}}
{{- $days := int $root.Values.internalTls.days }}
{{- $settings := printf "rotation=%d,days=%d" (int $root.Values.internalTls.rotation) $days }}
{{- $now := now | unixEpoch | atoi }}
{{- range $role := last . }}
{{- $name := include "vesta.roleSecret" (list $root $role) }}
{{- $old := lookup "v1" "Secret" $namespace $name }}
{{- $data := $old.data | default dict }}
{{- $renewAfter := dig "metadata" "annotations" "vesta-renew-after" "0" $old | atoi }}
{{- $isCurrent := and (eq (get $data "ca.crt") (b64enc $ca.Cert)) (eq (dig "metadata" "annotations" "vesta-settings" "" $old) $settings) }}
{{- if not (and $isCurrent (lt $now $renewAfter)) }}
  {{- $made := genSignedCert $role nil (list "node.vesta" (printf "%s.node.vesta" $role)) $days $ca }}
  {{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $made.Cert) "tls.key" (b64enc $made.Key) }}
  {{- $renewAfter = add $now (mul $days 43200) }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
  annotations: {vesta-settings: {{ quote $settings }}, vesta-renew-after: {{ quote $renewAfter }}}
data: {{ toJson $data }}
{{- end }}
{{- end -}}

{{- /* Takes the root and the roles. */ -}}
{{- define "vesta.certManagerRoles" -}}
{{- $root := first . -}}
{{- $name := include "vesta.fullname" $root -}}
{{- $issuer := $root.Values.internalTls.issuerRef -}}
{{- if not $issuer -}}
{{- $issuer = dict "name" (printf "%s-ca" $name) "kind" "Issuer" -}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: {{ $name }}-self-signed}
spec: {selfSigned: {}}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: {{ $name }}-ca}
spec:
  isCA: true
  commonName: Vesta cluster CA
  secretName: {{ $name }}-ca
  duration: 175200h
  # A new key would make the pods distrust each other until all certificates are reissued.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-self-signed, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {name: {{ $name }}-ca}
spec: {ca: {secretName: {{ $name }}-ca}}
{{- end }}
{{- range $role := last . }}
{{- $secret := include "vesta.roleSecret" (list $root $role) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {name: {{ $secret }}}
spec:
  secretName: {{ $secret }}
  dnsNames: [node.vesta, {{ $role }}.node.vesta]
  usages: [digital signature, server auth, client auth]
  duration: {{ mul $root.Values.internalTls.days 24 }}h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {{ toJson $issuer }}
{{- end }}
{{- end -}}
