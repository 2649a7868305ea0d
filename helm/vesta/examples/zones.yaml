# A cluster that survives the loss of one of three zones. PostgreSQL needs a synchronous standby in another zone.
domain: example.com

postgresql:
  existingSecret: vesta-postgresql

service:
  type: LoadBalancer

managers:
  replicas: 3
routers:
  replicas: 3
  zoneAware: true
  scheduling:
    topologySpreadConstraints:
      - maxSkew: 1
        minDomains: 3
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: DoNotSchedule
        labelSelector:
          matchLabels: {app.kubernetes.io/name: vesta, app.kubernetes.io/component: router}
