{{- include "vesta.render" (list . "test") -}}

{{- /* `helm test`: two temporary accounts log in through the Service, chat, and resume a session. */ -}}
{{- define "vesta.test" -}}
{{- $name := include "vesta.fullname" . -}}
{{- $suffix := include "vesta.dnsSuffix" . -}}
{{- $deletePod := and .Values.tests.deletePod (not (empty .Values.postgresql.existingSecret)) -}}
{{- $args := list "ctl" "smoke-test" .Values.domain "--address" (printf "%s-admin.%s:5280" $name $suffix) -}}
{{- $args = concat $args (list "--server" (printf "%s.%s:%d" $name $suffix (int .Values.service.starttls.port))) -}}
{{- $args = concat $args (list "--server-certificate" "/etc/vesta/tls/tls.crt") -}}
{{- $host := include "vesta.domains" . | fromJsonArray | first -}}
{{- $secrets := list (dict "name" "tls" "secretName" $host.tlsSecret "items" (list (dict "key" "tls.crt" "path" "tls.crt"))) -}}
{{- if eq .Values.internalTls.mode "disabled" -}}
  {{- $args = append $args "--insecure-plain-text" -}}
{{- else -}}
  {{- $args = concat $args (list "--ca" "/etc/vesta/node/ca.crt" "--certificate" "/etc/vesta/node/tls.crt" "--key" "/etc/vesta/node/tls.key") -}}
  {{- $secrets = append $secrets (dict "name" "node" "secretName" (include "vesta.roleSecret" (list . "administrator"))) -}}
{{- end -}}
{{- if $deletePod }}{{ $args = append $args "--delete-pod" }}{{ end -}}
{{- $values := include "vesta.taskValues" . | fromJson -}}
{{- $pod := include "vesta.pod" (dict "root" . "component" "test" "args" $args "secrets" $secrets "values" $values "apiAccess" $deletePod) | fromYaml -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  labels: {{ toJson $pod.metadata.labels }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec: {{ toJson $pod.spec }}
{{- if $deletePod }}
---
{{ include "vesta.serviceAccount" (dict "root" . "component" "test" "rules" (list (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "delete")))) }}
{{- end }}
{{- end -}}
