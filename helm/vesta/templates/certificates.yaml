{{- include "vesta.render" (list . "certificates") -}}

{{- /* The certificates that cert-manager issues, for clients and between pods. secrets.yaml has those that the chart creates. */ -}}
{{- define "vesta.certificates" -}}
{{- range include "vesta.domains" . | fromJsonArray }}
{{- if eq $.Values.tls.mode "certManager" }}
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
{{- if eq .Values.internalTls.mode "certManager" }}
{{ include "vesta.certManagerRoles" (list . $roles) }}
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
