# A cluster behind a load balancer, with certificates from cert-manager and metrics in Prometheus.
domain: example.com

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
