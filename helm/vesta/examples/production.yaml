# A cluster behind a load balancer, with certificates from cert-manager, metrics in Prometheus, and uploads and backups in S3.
# The Secrets must exist.
domain: example.com

firstAdmin:
  existingSecret: vesta-first-admin

postgresql:
  existingSecret: vesta-postgresql
  host: postgres.example.com
redis:
  existingSecret: vesta-redis

federation:
  enabled: true

components:
  external:
    - {domain: irc.example.com, existingSecret: biboumi}

tls:
  mode: certManager
  issuerRef: {name: letsencrypt, kind: ClusterIssuer}
internalTls:
  mode: certManager
  days: 90

service:
  type: LoadBalancer

managers:
  replicas: 3
  autoscaling:
    maxReplicas: 20
    # Needs an adapter that serves xmpp_server_active_connections as a custom metric.
    targetConnections: 50000
  resources: {requests: {cpu: "1", memory: 2Gi}, limits: {memory: 2Gi}}
routers:
  replicas: 5
  resources: {requests: {cpu: "2", memory: 4Gi}, limits: {memory: 4Gi}}

telemetry:
  otlp:
    endpoint: http://collector.monitoring:4317
  prometheus:
    monitor: PodMonitor
    rules: {enabled: true}
  dashboards: {enabled: true}

config:
  threads: 2
  modules:
    archive:
      retention_days: 365

web:
  host: chat.example.com
  trustedProxies: [10.0.0.0/16]
  ingress:
    enabled: true
    tlsSecret: chat-example-com-tls
    annotations: {cert-manager.io/cluster-issuer: letsencrypt}
s3: {bucket: vesta-files, endpoint: "https://s3.example.com:9000", accessKeyId: vesta, existingSecret: vesta-s3}
# On EKS, a role can replace the endpoint and the access key. Set s3.region too.
# serviceAccount:
#   annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/vesta"}

backup: {enabled: true, bucket: vesta-backups}

smtp: {host: mail.example.com, from: chat@example.com, username: vesta, existingSecret: vesta-smtp}
turn: {services: ["turn:turn.example.com:3478"], existingSecret: vesta-turn}
