{{- /* The rules of files/alerts.yaml, for this release and with the changes in `telemetry.prometheus.rules.alerts`, as JSON. */ -}}
{{- define "vesta.alertRules" -}}
{{- $values := .Values.telemetry.prometheus.rules -}}
{{- $selector := $values.selector | default (include "vesta.seriesSelector" .) -}}
{{- $absentAfter := $values.absentAfter | default (include "vesta.absentAfter" .) -}}
{{- $groups := list -}}
{{- range $group := (.Files.Get "files/alerts.yaml" | fromYaml).groups -}}
  {{- $rules := list -}}
  {{- range $rule := $group.rules -}}
    {{- $_ := set $rule "expr" ($rule.expr | replace "ABSENT_AFTER" $absentAfter | replace "SELECTOR" $selector) -}}
    {{- $_ := set $rule.annotations "runbook_url" (replace "RUNBOOKS" $values.runbookUrl $rule.annotations.runbook_url) -}}
    {{- if eq $group.name "vesta-availability" -}}
      {{- /* Absent series cannot provide labels, and Alertmanager routes by namespace. */ -}}
      {{- $_ := merge $rule.labels (dict "namespace" (include "vesta.namespace" $) "release" $.Release.Name) -}}
    {{- end -}}
    {{- $changes := get $values.alerts $rule.alert | default dict -}}
    {{- include "vesta.tuneAlert" (list $rule $changes) -}}
    {{- $lacksProbe := and (eq $rule.alert "VestaProbeAbsent") (has (include "vesta.probeAccount" $) (list "" "missing")) -}}
    {{- $lacksSchedule := and (eq $rule.alert "VestaBackupOverdue") (not $.Values.backup.enabled) -}}
    {{- if dig "enabled" (not (or $lacksProbe $lacksSchedule)) $changes }}{{ $rules = append $rules $rule }}{{ end -}}
  {{- end -}}
  {{- if $rules }}{{ $groups = append $groups (set $group "rules" $rules) }}{{ end -}}
{{- end -}}
{{ dict "groups" $groups | toJson }}
{{- end -}}

{{- /* Changes a rule in place. Takes the rule and its entry in the values. Every expression ends with its threshold. */ -}}
{{- define "vesta.tuneAlert" -}}
{{- $rule := first . -}}
{{- $changes := last . -}}
{{- if hasKey $changes "threshold" -}}
  {{- $_ := set $rule "expr" (regexReplaceAllLiteral "[^ ]+$" $rule.expr (float64 $changes.threshold | toJson)) -}}
{{- end -}}
{{- with $changes.for }}{{ $_ := set $rule "for" . }}{{ end -}}
{{- range $table := list "labels" "annotations" -}}
  {{- range $key, $value := get $changes $table | default dict -}}
    {{- $_ := set (get $rule $table) $key (ternary $value (toJson $value) (kindIs "string" $value)) -}}
  {{- end -}}
{{- end -}}
{{- with $changes.severity }}{{ $_ := set $rule.labels "severity" . }}{{ end -}}
{{- end -}}

{{- define "vesta.checkAlertNames" -}}
{{- with .Values.telemetry.prometheus.rules.alerts -}}
  {{- $names := list -}}
  {{- range ($.Files.Get "files/alerts.yaml" | fromYaml).groups -}}
    {{- range .rules }}{{ $names = append $names .alert }}{{ end -}}
  {{- end -}}
  {{- range $name, $changes := . -}}
    {{- if not (has $name $names) -}}
      {{- fail (printf "telemetry.prometheus.rules.alerts: there is no alert %s. The alerts are: %s" $name (sortAlpha $names | join ", ")) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{- /* Selects the release's pods, whether they are scraped or push. It also accepts a scrape configuration that sets no `pod`. */ -}}
{{- define "vesta.seriesSelector" -}}
namespace={{ include "vesta.namespace" . | quote }},pod=~"({{ include "vesta.fullname" . }}-((trial|router)-[0-9]+|(manager|probe)-[^-]+(-[^-]{5})?|bridge-.+))?"
{{- end -}}

{{- /* 5 s more than the scrape interval, or than one minute if that is longer. */ -}}
{{- define "vesta.absentAfter" -}}
{{- $unitSeconds := dict "h" 3600 "m" 60 "s" 1 "ms" 0 -}}
{{- $seconds := 0 -}}
{{- range regexFindAll "[0-9]+(ms|h|m|s)" .Values.telemetry.prometheus.interval -1 -}}
  {{- $seconds = add $seconds (mul (regexFind "[0-9]+" . | atoi) (get $unitSeconds (regexFind "[a-z]+" .))) -}}
{{- end -}}
{{ max $seconds 60 | add 5 }}s
{{- end -}}
