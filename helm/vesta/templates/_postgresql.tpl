{{- /* Names the throw-away database's objects and Secret. It differs from NAME-postgresql, which many call their own database's Secret. */ -}}
{{- define "vesta.throwawayName" -}}
{{ include "vesta.fullname" . }}-postgres
{{- end -}}

{{- /* Points the values of `postgresql` to the throw-away database. It must run before anything reads them. */ -}}
{{- define "vesta.declareDatabase" -}}
{{- $db := .Values.postgresql -}}
{{- $name := include "vesta.throwawayName" . -}}
{{- $host := printf "%s.%s" $name (include "vesta.dnsSuffix" .) -}}
{{- if and $db.throwaway.enabled (ne $db.host $host) -}}
  {{- if or $db.existingSecret $db.host $db.caSecret $db.migration.existingSecret -}}
    {{- fail "postgresql.throwaway.enabled excludes a database of your own: turn it off, or unset postgresql.host and the Secrets of postgresql" -}}
  {{- end -}}
  {{- $_ := mergeOverwrite $db (dict "host" $host "port" 5432 "sslmode" "disable" "database" "vesta" "user" "vesta") -}}
  {{- $_ := mergeOverwrite $db (dict "existingSecret" $name "passwordKey" "password") -}}
  {{- /* A hook would run before the database exists. The routers migrate it instead. */ -}}
  {{- $_ := set $db.migration "enabled" false -}}
{{- end -}}
{{- end -}}

{{- /* Not the release's own selector, whose pods are scraped and may call the routers' gRPC port. */ -}}
{{- define "vesta.postgresqlSelector" -}}
{{- $name := printf "%s-postgres" (include "vesta.name" . | trunc 54) -}}
{{ set (include "vesta.selector" (list . "postgres") | fromJson) "app.kubernetes.io/name" $name | toJson }}
{{- end -}}
