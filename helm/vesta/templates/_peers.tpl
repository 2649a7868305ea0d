{{- /* The container ports for other servers, components and file transfers, as JSON. */ -}}
{{- define "vesta.peerPorts" -}}
{{- $ports := ternary (dict "federation" 5269 "federation-tls" 5270) (dict) .Values.federation.enabled -}}
{{- if .Values.components.external }}{{ $_ := set $ports "components" 5275 }}{{ end -}}
{{- if .Values.proxy.enabled }}{{ $_ := set $ports "bytestreams" 7777 }}{{ end -}}
{{ toJson $ports }}
{{- end -}}

{{- /* Takes the root and a virtual host's domain. The names that its certificate and SRV records must cover, as JSON. */ -}}
{{- define "vesta.publicNames" -}}
{{- $v := (first .).Values -}}
{{- $domain := last . -}}
{{- $names := list $domain -}}
{{- if $v.federation.enabled -}}
  {{- range $module, $default := dict "muc" "rooms" "pubsub" "pubsub" -}}
    {{- $names = append $names (printf "%s.%s" (dig "modules" $module "subdomain" $default $v.config) $domain) -}}
  {{- end -}}
  {{- range $v.components.external }}{{ if hasSuffix (printf ".%s" $domain) .domain }}{{ $names = append $names .domain }}{{ end }}{{ end -}}
{{- end -}}
{{ toJson $names }}
{{- end -}}

{{- /* The Service for external components. It has no TLS, so it stays inside the cluster. */ -}}
{{- define "vesta.components" -}}
{{- if .Values.components.external -}}
apiVersion: v1
kind: Service
metadata: {name: {{ include "vesta.fullname" . }}-components}
spec:
  selector: {{ include "vesta.selector" (list . (include "vesta.frontend" .)) }}
  ports: [{name: components, port: 5275, targetPort: components, appProtocol: tcp}]
{{- end -}}
{{- end -}}
