{{- include "vesta.render" (list . "postgresql") -}}

{{- /* One PostgreSQL pod for trying a cluster. Its volume is kept like the routers', whose Raft logs belong to this database. */ -}}
{{- define "vesta.postgresql" -}}
{{- $v := .Values -}}
{{- if $v.postgresql.throwaway.enabled -}}
{{- $name := include "vesta.throwawayName" . -}}
{{- $selector := include "vesta.postgresqlSelector" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: {{ $name }}}
spec:
  replicas: 1
  serviceName: {{ $name }}
  # With the default policy, an upgrade cannot replace a pod that fails to start.
  podManagementPolicy: Parallel
  revisionHistoryLimit: {{ int $v.pods.revisionHistoryLimit }}
  selector: {matchLabels: {{ $selector }}}
  template: {{- include "vesta.postgresqlPod" . | nindent 4 }}
  persistentVolumeClaimRetentionPolicy: {whenScaled: Retain, whenDeleted: Retain}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
        {{- with $v.routers.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: {{ $name }}}
spec:
  selector: {{ $selector }}
  ports: [{name: postgresql, port: 5432, targetPort: postgresql, appProtocol: tcp}]
{{- if $v.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: {{ $name }}}
spec:
  podSelector: {matchLabels: {{ $selector }}}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: postgresql}]
      from:
        {{- range list "router" "backup" }}
        - podSelector: {matchLabels: {{ include "vesta.selector" (list $ .) }}}
        {{- end }}
  # Only a service mesh's sidecar opens connections.
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53}]
    {{- range $v.networkPolicy.extraEgress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
{{- end -}}
{{- end -}}

{{- define "vesta.postgresqlPod" -}}
{{- $v := .Values -}}
{{- $own := $v.postgresql.throwaway -}}
{{- /* Room for 25 routers from the start, so that scaling does not restart the database. */ -}}
{{- $connections := mul (max $v.routers.replicas 25) (add $v.postgresql.poolSize 4) | add 20 -}}
{{- /* initdb needs a user that the image knows. Ids that are left to the platform, as on OpenShift, stay unset. */ -}}
{{- $context := deepCopy ($v.pods.securityContext | default dict) -}}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}{{ if get $context . }}{{ $_ := set $context . 999 }}{{ end }}{{ end -}}
metadata:
  labels: {{ merge (include "vesta.postgresqlSelector" . | fromJson) $v.commonLabels | toJson }}
spec:
  enableServiceLinks: false
  automountServiceAccountToken: false
  securityContext: {{ toJson $context }}
  imagePullSecrets: [{{ range $v.image.pullSecrets }}{name: {{ quote . }}}, {{ end }}]
  {{- if not $v.pods.hostUsers }}
  hostUsers: false
  {{- end }}
  {{- with $v.pods.priorityClassName }}
  priorityClassName: {{ quote . }}
  {{- end }}
  {{- range $key, $value := (include "vesta.taskValues" . | fromJson).scheduling }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  containers:
    - name: postgres
      image: {{ quote $own.image }}
      command: [sh, -c]
      args:
        - {{ .Files.Get "files/start-postgresql.sh" | toJson }}
        - start-postgresql
        - --listen_addresses=*
        - --unix_socket_directories=/volume
        - --max_connections={{ $connections }}
      env: [{name: PGDATA, value: /volume/data}, {name: PGHOST, value: /volume}]
      securityContext: {{ omit ($v.pods.containerSecurityContext | default dict) "runAsUser" "runAsGroup" | toJson }}
      resources: {{ toJson $own.resources }}
      terminationMessagePolicy: FallbackToLogsOnError
      ports: [{name: postgresql, containerPort: 5432}]
      readinessProbe: {exec: {command: [pg_isready, --username, vesta]}, periodSeconds: 3, timeoutSeconds: 5, failureThreshold: 10}
      volumeMounts:
        - {name: data, mountPath: /volume}
        - {name: password, mountPath: /etc/vesta/postgresql, readOnly: true}
  volumes:
    - name: password
      secret: {secretName: {{ $v.postgresql.existingSecret }}, defaultMode: 0440, items: [{key: password, path: secret}]}
{{- end -}}
