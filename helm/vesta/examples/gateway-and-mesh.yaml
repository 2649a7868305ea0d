# A cluster behind a Gateway that sends the PROXY protocol, under a service mesh that encrypts traffic between pods, scaled by KEDA.
domain: example.com
extraDomains:
  - domain: example.org
    tlsSecret: example-org-tls
    modules: {archive: {enabled: false}}

postgresql:
  existingSecret: vesta-postgresql
  migration: {existingSecret: vesta-postgresql-owner}

tls: {mode: existingSecret, existingSecret: example-com-tls}
internalTls: {mode: disabled}

service:
  trustedProxies: [10.0.8.0/24]
gateway:
  starttlsParentRefs: [{name: public, namespace: gateways, sectionName: xmpp}]
  directTlsParentRefs: [{name: public, namespace: gateways, sectionName: xmpps}]
web:
  host: chat.example.com
  trustedProxies: [10.0.8.0/24]
  parentRefs: [{name: public, namespace: gateways, sectionName: https}]

managers:
  podDeletionCost: true
  autoscaling:
    targetConnections: 50000
    kedaPrometheusUrl: http://prometheus.monitoring:9090

telemetry:
  prometheus: {monitor: ServiceMonitor}

pods:
  annotations: {linkerd.io/inject: enabled}
networkPolicy:
  # The sidecars must reach the mesh's control plane.
  extraEgress:
    - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: linkerd}}}]
