{{- /* Which certificate the console serves: "own", "hosts", or nothing without HTTPS. `--reuse-values` may leave out the table. */ -}}
{{- define "vesta.consoleCertificate" -}}
{{- $https := .Values.console.https | default dict -}}
{{- if $https.enabled }}{{ ternary "hosts" "own" (empty $https.existingSecret) }}{{ end -}}
{{- end -}}
