# A comment that begins with "--" documents a value, and one that begins with "@schema" constrains it. values.schema.json and the
# table in README.md are generated from both: run `VESTA_UPDATE=1 tests/helm/run` after a change.

# -- The domain in the users' addresses. Required.
domain: ""
# -- Further domains. Each entry has a `domain`, optionally `modules` and `authentication`, and with `tls.mode: existingSecret` its own `tlsSecret`.
# @schema {items: {type: object, additionalProperties: false, required: [domain], properties: {domain: {type: string, minLength: 1}, tlsSecret: {type: string}, modules: {type: object}, authentication: {type: object}}}}
extraDomains: []
# -- Keys of Vesta's configuration file, merged over those that the chart sets. The pods reload a changed limit or run-time setting. Any other change restarts them one by one.
config: {}

image:
  # -- Image that `deploy/image` builds. No registry has the default: load it into the nodes, or push it to yours.
  # @schema {minLength: 1}
  repository: vesta
  # -- Image tag. Default: the chart's `appVersion`.
  # @schema {type: [string, integer]}
  tag: ""
  # -- Image digest, which replaces the tag.
  # @schema {pattern: "^(sha256:[0-9a-f]{64})?$"}
  digest: ""
  # -- Vesta's version in the image, if the tag does not show it. Set it for 0.1.3 and earlier, so that the chart leaves out what that version cannot run.
  version: ""
  # -- Pull policy.
  # @schema {enum: [Always, IfNotPresent, Never]}
  pullPolicy: IfNotPresent
  # -- Names of Secrets with registry credentials.
  # @schema {items: {type: string}}
  pullSecrets: []

featureLevel:
  # -- Keeps an upgrade open for `helm rollback` until you run `vesta ctl cluster finalize`, or turn this off. With `false`, the console's setting decides, which is off by default.
  hold: false
  # -- How long all routers must have run a new release before the upgrade is finalized, such as `3 d`. Default: the console's setting, which is one day by default.
  finalizeAfter: ""

# -- Keeps each router on a machine without other routers or connection managers. With `required`, a pod waits if there is no such machine.
# @schema {enum: [preferred, required, none]}
separateMachines: preferred

web:
  # -- Public host name for WebSocket, BOSH, files and the chat page, such as `chat.example.com`. Uploads need it.
  # @schema {pattern: "^[A-Za-z0-9.-]*$"}
  host: ""
  # -- Address ranges of the ingress controller or gateway, whose `X-Forwarded-For` the web listener trusts. Without them, all web clients share one address's limits.
  # @schema {items: {type: string}}
  trustedProxies: []
  # -- Origins of other sites whose pages may connect.
  # @schema {items: {type: string}}
  origins: []
  ingress:
    # -- Creates an Ingress for `web.host`.
    enabled: false
    # -- Ingress class.
    className: ""
    # -- Annotations. The controller must allow bodies of 100 MiB, and idle WebSockets for over 150 s.
    annotations: {}
    # -- Secret with the certificate of `web.host`. Default: the controller's own certificate.
    tlsSecret: ""
  # -- Gateway listeners for an HTTPRoute to `web.host`.
  # @schema {items: {type: object, required: [name]}}
  parentRefs: []

secretsKey:
  # -- Secret whose key `password` encrypts the secrets in the database: at least 32 random characters. By default one is generated.
  existingSecret: ""

firstAdmin:
  # -- Secret with the first administrator's initial password, of at least 8 characters. The account is created once per database.
  existingSecret: ""
  # -- The Secret's key for the password.
  # @schema {minLength: 1}
  passwordKey: password
  # -- The account: an address, or a name in `domain`.
  # @schema {minLength: 1}
  account: admin

console:
  # -- Public host name of the console and the REST APIs, such as `admin.example.com`. Without one, use a port forward.
  # @schema {pattern: "^[A-Za-z0-9.-]*$"}
  host: ""
  # -- Address ranges of the proxies whose `X-Forwarded-For` the console trusts. Default: `web.trustedProxies`.
  # @schema {items: {type: string}}
  trustedProxies: []
  # -- Keeps a full-text index of archived messages.
  searchIndex: false
  openfire:
    # -- Secret whose key `secret` is the shared secret of scripts for Openfire's REST API. An API token works without it.
    existingSecret: ""
    # -- Enables that API's `/userservice`. It takes the secret and passwords in its URL, which an Ingress may log.
    userservice: false
  https:
    # -- Also serves the console with TLS, at port 443 of its Service. Routers then mount the domains' certificates, unless `console.https.existingSecret` is set.
    enabled: false
    # -- Secret of type `kubernetes.io/tls` with a certificate for the console. Default: the domains' certificates.
    existingSecret: ""
  ingress:
    # -- Creates an Ingress for `console.host`. `console.trustedProxies` and `networkPolicy.consoleFrom` should name its controller.
    enabled: false
    # -- Ingress class.
    className: ""
    # -- Annotations. The controller must not buffer event streams.
    annotations: {}
    # -- Secret with the certificate of `console.host`. Default: the controller's own certificate.
    tlsSecret: ""
  # -- Gateway listeners for an HTTPRoute to `console.host`.
  # @schema {items: {type: object, required: [name]}}
  parentRefs: []

s3:
  # -- Bucket for uploaded files. A cluster offers uploads only with one. A trial otherwise uses its volume.
  bucket: ""
  # -- URL of an S3-compatible server. Default: Amazon's.
  # @schema {pattern: "^(https?://.+)?$"}
  endpoint: ""
  # -- Region.
  region: ""
  # -- Id of the access key. Default: the pod's identity.
  accessKeyId: ""
  # -- Secret whose key `secret` is the access key's secret.
  existingSecret: ""
  # -- Gives the routers access too, so that an account's export includes its files. Needs `region` or `endpoint`.
  routers: false

postgresql:
  throwaway:
    # -- Installs a cluster with one PostgreSQL pod of its own, to try Vesta. That database has no standby and no TLS.
    enabled: false
    # -- A Debian variant of the official image. The data does not survive a change of the major version.
    # @schema {minLength: 1}
    image: docker.io/library/postgres:17
    # -- Resources of that pod. It has the routers' storage class, node selector and tolerations.
    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {memory: 2Gi}}
  # -- Secret with the database URL, or with the password if `host` is set. Setting it installs a cluster instead of the trial.
  existingSecret: ""
  # -- The Secret's key for the URL.
  urlKey: uri
  # -- Database host, or several as in `db1,db2:5433`. If set, the chart builds the URL from the following values.
  host: ""
  # -- Database port.
  # @schema {minimum: 1, maximum: 65535}
  port: 5432
  # -- Database name.
  database: vesta
  # -- Database role.
  user: vesta
  # -- The Secret's key for the password.
  passwordKey: password
  # -- TLS mode, as in libpq.
  # @schema {enum: [disable, prefer, require, verify-ca, verify-full]}
  sslmode: verify-full
  # -- Secret with the database's CA in `ca.crt`. Default: the system's CAs.
  caSecret: ""
  # -- Connections per router, besides two for writes. From 12 threads on, further writers take up to a third of them.
  # @schema {minimum: 1}
  poolSize: 12
  # -- Set `transaction` if the address is that of a connection pooler in transaction mode, such as PgBouncer.
  # @schema {enum: [session, transaction]}
  poolMode: session
  readReplicas:
    # -- Standbys for archive searches, analytics and exports, written like `postgresql.host`, whose other values they share.
    host: ""
    # -- Secret with the standbys' URL, instead of `host`.
    existingSecret: ""
    # -- The Secret's key for the URL.
    urlKey: uri
  migration:
    # -- Runs `vesta migrate` as a Job before each install and upgrade.
    enabled: true
    # -- Secret of a role that may change the schema, if the routers' role may not. It has the same keys.
    existingSecret: ""
    # -- That role's name, if `host` is set. Default: `user`.
    user: ""
  citus:
    # -- Lets the migration Job distribute the archive over the workers of a Citus coordinator. Turning it off undoes nothing.
    distribute: false
    # -- Number of Citus shards. 0 means 4 for each worker, and at least 16.
    # @schema {minimum: 0, maximum: 1024}
    shards: 0
    # -- Read connections per router to each worker. Writes use one more. With 0, routers connect only to the coordinator.
    # @schema {minimum: 0}
    workerPoolSize: 3

redis:
  # -- Secret with a Redis URL. Connection managers then share limits and bans.
  existingSecret: ""
  # -- The Secret's key for the URL.
  urlKey: url

federation:
  # -- Federates with other servers. Adds the ports 5269 and 5270 to the Service. `config.federation` has the policy.
  enabled: false
  # -- Ports at which connection managers may reach other servers. `[]` allows all, because SRV records may name any.
  # @schema {items: {type: integer}}
  egressPorts: []

proxy:
  # -- Runs the SOCKS5 proxy for file transfers. Adds the port 7777 to the Service. `config.proxy.public_host` is its address.
  enabled: false

components:
  # -- External components: keys of `[[components.external]]`, and `existingSecret`, whose key `secret` is the shared secret.
  # @schema {items: {type: object, required: [domain, existingSecret]}}
  external: []
  # -- Peers that may reach port 5275 of the Service `NAME-components`. Default: the pods of the release's namespace.
  # @schema {items: {type: object}}
  from: [{podSelector: {}}]

# -- Bridges, each in a pod of its own: `name`, `protocol` (`irc`, `mqtt` or `matrix`), `domain`, `existingSecret`, perhaps `resources`, and
# `config` with the keys of `[[bridges.PROTOCOL]]`. The Secret is mounted at `/etc/vesta/bridge`, and its key `secret` is the component's.
# @schema {items: {type: object, required: [name, protocol, domain, existingSecret, config], properties: {protocol: {enum: [irc, mqtt, matrix]}}}}
bridges: []

# -- gRPC plug-ins to run and register: `name`, `image`, `port`, perhaps `replicas`, `args`, `env` and `resources`, and `config` with the
# keys of `[[plugins.grpc]]`.
# @schema {items: {type: object, required: [name, image, port]}}
plugins: []

authentication:
  # -- Secret whose key `password` is the password of `config.authentication.ldap.bind_dn`. Only routers mount it.
  ldapSecret: ""
  # -- Secret with the LDAP servers' CA in `ca.crt`. Default: the system's CAs.
  ldapCaSecret: ""
  # -- Secret whose key `secret` is the client secret of `config.authentication.oidc.client_id`. Only routers mount it.
  oidcSecret: ""
  # -- Secret with the OpenID provider's CA in `ca.crt`. Default: the system's CAs.
  oidcCaSecret: ""
  # -- Secret with the CA of client certificates in `ca.crt`.
  clientCaSecret: ""
  # -- Secret with the Kerberos keytab in `keytab`. Only pods that accept clients mount it.
  kerberosSecret: ""
  # -- Ports at which routers may reach LDAP servers and OpenID providers, if one of the Secrets above or `config.authentication` is set.
  # @schema {items: {type: integer}}
  egressPorts: [389, 443, 636, 3268, 3269]

apps:
  # -- Apps with native push, each with the keys of `[[push.apps]]`. Its tables `apns`, `fcm` and `webpush` name an `existingSecret` with the key `apns.p8`, `fcm.json` or `vapid.pem` (or `secretKey`), and perhaps a `caSecret`. Without `apns.key_id`, the Secret has it in `apns.id`. Only routers mount them.
  # @schema {items: {type: object, required: [name], properties: {name: {type: string, pattern: "^[A-Za-z0-9._-]{1,64}$"}, content: {enum: [none, sender, full]}, apns: {type: object, required: [existingSecret, team_id, topic], properties: &provider {existingSecret: {type: string, minLength: 1}, secretKey: {type: string, pattern: "^[A-Za-z0-9._-]*$"}, caSecret: {type: string}, url: {type: string, pattern: "^https://"}, templates: {type: object, additionalProperties: {type: string}}}}, fcm: {type: object, required: [existingSecret], properties: *provider}, webpush: {type: object, required: [existingSecret, subject], properties: *provider}}}}
  push: []
  tokens:
    # -- Secret whose key `secret` has the shared keys of the app's login tokens, one per line. Only routers mount it. `config.authentication.jwt` has the rules for claims.
    existingSecret: ""
    # -- Secret whose key `keys` has the tokens' public keys, as a key set (JWKS) or in PEM.
    keySetSecret: ""
    # -- URL of the tokens' key set. Each of these three values makes `internal` and `jwt` the default login providers.
    # @schema {pattern: "^(https?://.+)?$"}
    jwksUrl: ""
    # -- Secret with that URL's CA in `ca.crt`. Default: the system's CAs.
    caSecret: ""
  mucsub:
    # -- Lets users subscribe to rooms (MUC/Sub). With `false`, the console's setting decides, which is off by default.
    enabled: false
  inbox:
    # -- Keeps each user's list of conversations (XEP-0430). With `false`, the console's setting decides, which is off by default.
    enabled: false
  backEnd:
    # -- Lets the REST API send messages as users and into rooms. With `false`, the console's setting decides, which is off by default.
    enabled: false
    # -- Peers that may reach the REST API at the Service `NAME-console` too, if `networkPolicy.consoleFrom` restricts it.
    # @schema {items: {type: object}}
    from: []
  webhook:
    # -- URL at which the back end gets events. A private address must be in `config.plugins.private_ranges`.
    # @schema {pattern: "^(https?://.+)?$"}
    url: ""
    # -- Secret whose key `secret` signs the events. Only routers mount it.
    existingSecret: ""
    # -- Events to send.
    # @schema {minItems: 1, items: {enum: [message.direct, message.room, message.offline, account.created, login, room.created, report, message.read, room.affiliation, room.subscription, user.offline, user.resumed]}}
    events: [message.direct, message.room]
    # -- Includes the text of messages.
    includeBody: false
  # -- Ports that routers may reach besides 443 for push and those in the URLs above, such as the `targetPort` of the back end's Service.
  # @schema {items: {type: integer, minimum: 1, maximum: 65535}}
  egressPorts: []

accountPages:
  # -- Serves the account page, invitations and password resets at `web.host`, below `/account/`.
  enabled: true
  # -- Name of the service on these pages and in emails. Default: the domain.
  name: ""
  # -- Secret with a logo of at most 256 KiB.
  logoSecret: ""
  # -- Key of the logo in that Secret.
  # @schema {pattern: "^[A-Za-z0-9._-]+[.](svg|png|jpe?g|webp)$"}
  logoKey: logo.svg

smtp:
  # -- Mail server for password reset links, which also need `web.host`.
  host: ""
  # -- Its port. 0 means 587 for `starttls`, 465 for `tls`, and 25 for `none`.
  # @schema {minimum: 0, maximum: 65535}
  port: 0
  # -- Encryption.
  # @schema {enum: [starttls, tls, none]}
  security: starttls
  # -- Sender, such as `chat@example.com`.
  from: ""
  # -- User name, if the mail server requires a login.
  username: ""
  # -- Secret whose key `password` is that user's password. Only routers mount it.
  existingSecret: ""
  # -- Secret with the mail server's CA in `ca.crt`. Default: the system's CAs.
  caSecret: ""

turn:
  # -- STUN and TURN servers for calls, as URIs such as `turn:turn.example.com:3478`.
  # @schema {items: {type: string, pattern: "^(stun|turn)s?:"}}
  services: []
  # -- Secret whose key `secret` is the TURN servers' shared secret.
  existingSecret: ""

tls:
  # -- Source of the certificates that clients see.
  # @schema {enum: [selfSigned, existingSecret, certManager]}
  mode: selfSigned
  # -- Secret of type `kubernetes.io/tls` for `domain`, with `mode: existingSecret`.
  existingSecret: ""
  # -- cert-manager issuer (`name`, `kind`), with `mode: certManager`.
  issuerRef: {}

internalTls:
  # -- Source of the certificates for mutual TLS between pods. Use `disabled` only under a service mesh.
  # @schema {enum: [helm, certManager, existingSecret, disabled]}
  mode: helm
  # -- Lifetime of the role certificates. With `mode: helm`, they are renewed after half of it.
  # @schema {minimum: 1, maximum: 3650}
  days: 1095
  # -- Change this number to reissue the role certificates, with `mode: helm`.
  rotation: 0
  # -- Raise this number to replace the CA while the pods keep running, with `mode: helm`. Lowering it has no effect.
  # @schema {minimum: 0}
  caGeneration: 0
  # -- When a CronJob renews or restores the certificates of `mode: helm` and `tls.mode: selfSigned`, if necessary.
  # @schema {minLength: 1}
  schedule: "17 * * * *"
  # -- cert-manager issuer of a private CA, with `mode: certManager`. Default: a CA for this release alone.
  issuerRef: {}
  existingSecrets:
    # -- Secret with `ca.crt`, `tls.crt` and `tls.key` for the routers, with `mode: existingSecret`.
    sessionRouter: ""
    # -- The same for the connection managers.
    connectionManager: ""
    # -- The same for `helm test`.
    administrator: ""

service:
  # -- Type of the Service that clients connect to.
  # @schema {enum: [ClusterIP, NodePort, LoadBalancer]}
  type: ClusterIP
  # -- Annotations, such as those that configure a cloud's load balancer.
  annotations: {}
  # -- Load balancer class.
  loadBalancerClass: ""
  # -- Address ranges that may connect to the load balancer.
  # @schema {items: {type: string}}
  loadBalancerSourceRanges: []
  # -- `Local` preserves client addresses.
  # @schema {enum: [Local, Cluster]}
  externalTrafficPolicy: Local
  # -- Port of kube-proxy's health check for the load balancer. 0 lets Kubernetes choose.
  # @schema {minimum: 0, maximum: 65535}
  healthCheckNodePort: 0
  # -- Traffic distribution, such as `PreferSameZone`.
  trafficDistribution: ""
  # -- Address ranges of load balancers that send the PROXY protocol to this Service's ports.
  # @schema {items: {type: string}}
  trustedProxies: []
  starttls:
    # -- Port for STARTTLS.
    # @schema {minimum: 1, maximum: 65535}
    port: 5222
    # -- Its node port. 0 lets Kubernetes choose.
    # @schema {minimum: 0, maximum: 65535}
    nodePort: 0
  directTls:
    # -- Port for direct TLS.
    # @schema {minimum: 1, maximum: 65535}
    port: 5223
    # -- Its node port. 0 lets Kubernetes choose.
    # @schema {minimum: 0, maximum: 65535}
    nodePort: 0

gateway:
  # -- Gateway listeners for a TCPRoute to the STARTTLS port.
  # @schema {items: {type: object, required: [name]}}
  starttlsParentRefs: []
  # -- Gateway listeners in passthrough mode, for a TLSRoute to the direct TLS port.
  # @schema {items: {type: object, required: [name]}}
  directTlsParentRefs: []

trial:
  persistence:
    # -- Keeps the trial's SQLite database on a volume. Without one, a restart loses all data.
    enabled: true
    # -- Size of the volume.
    size: 2Gi
    # -- Storage class. Default: the cluster's.
    storageClass: ""
  # -- Resources of the trial's pod.
  resources: {requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 1Gi}}
  # -- Its `nodeSelector`, `tolerations` and `affinity`.
  # @schema {propertyNames: {enum: [nodeSelector, tolerations, affinity, topologySpreadConstraints]}}
  scheduling: {}

managers:
  # -- Number of connection managers, or their minimum with autoscaling.
  # @schema {minimum: 1}
  replicas: 2
  autoscaling:
    # -- Creates a HorizontalPodAutoscaler, which needs metrics-server.
    enabled: true
    # -- Most connection managers. Never fewer than `replicas`.
    # @schema {minimum: 1}
    maxReplicas: 10
    # -- Target of connections per pod. Needs a custom metrics adapter, or KEDA. 0 scales on CPU alone.
    # @schema {minimum: 0}
    targetConnections: 0
    # -- Target CPU use, in percent of the request.
    # @schema {minimum: 1}
    targetCpu: 70
    # -- Scaling behaviour. Scaling down is slow by default, because it moves clients.
    behavior: {scaleDown: {stabilizationWindowSeconds: 900, policies: [{type: Pods, value: 1, periodSeconds: 300}]}}
    # -- Further metrics of the HorizontalPodAutoscaler.
    # @schema {items: {type: object}}
    extraMetrics: []
    # -- Address of Prometheus. If set, the chart creates a KEDA ScaledObject instead of a HorizontalPodAutoscaler.
    kedaPrometheusUrl: ""
  drain:
    # -- Seconds that a stopping pod still accepts connections, until load balancers have noticed.
    # @schema {minimum: 0}
    delaySeconds: 15
    # -- Seconds from SIGTERM until the pod has moved its clients and exits.
    # @schema {minimum: 1}
    timeoutSeconds: 60
  rebalancing:
    # -- After a scale-up, fuller pods gradually ask resumable clients to reconnect. Turn it off if the load balancer has affinity.
    enabled: true
    # -- How far a pod's sessions may exceed the mean, in percent.
    # @schema {minimum: 0}
    tolerancePercent: 5
    # -- Most clients that one pod asks to reconnect per second.
    # @schema {minimum: 1}
    sessionsPerSecond: 100
    # -- Seconds for which the cluster must have been healthy and unchanged.
    # @schema {minimum: 4}
    delaySeconds: 30
  # -- Must exceed `drain.timeoutSeconds` by 10.
  terminationGracePeriodSeconds: 75
  # -- Scaling down removes the pod with the fewest connections. Grants `patch` on all pods in the namespace.
  podDeletionCost: false
  # -- Resources of a connection manager.
  resources: {requests: {cpu: 250m, memory: 256Mi}, limits: {memory: 2Gi}}
  # -- `nodeSelector`, `tolerations`, `affinity` and `topologySpreadConstraints`. Default: prefer different zones. `separateMachines` adds to the affinity.
  # @schema {propertyNames: {enum: [nodeSelector, tolerations, affinity, topologySpreadConstraints]}}
  scheduling: {}
  # -- Annotations of these pods, besides `pods.annotations`.
  podAnnotations: {}
  # -- Priority class of these pods. Default: `pods.priorityClassName`.
  priorityClassName: ""
  # -- The PodDisruptionBudget: `enabled`, and `maxUnavailable` or `minAvailable` as a number or a percentage.
  # @schema {additionalProperties: false, properties: {enabled: {type: boolean}, maxUnavailable: &count {type: [integer, string], minimum: 0, pattern: "^[0-9]+%$"}, minAvailable: *count}}
  disruptionBudget: {enabled: true, maxUnavailable: 1}

routers:
  # -- Number of session routers, or their minimum with autoscaling: odd, and at least 3.
  # @schema {minimum: 1}
  replicas: 3
  autoscaling:
    # -- Creates a HorizontalPodAutoscaler, which needs metrics-server.
    enabled: false
    # -- Most routers. Never fewer than `replicas`.
    # @schema {minimum: 1}
    maxReplicas: 9
    # -- Target CPU use, in percent of the request. Leave room for the shards of a router that fails.
    # @schema {minimum: 1}
    targetCpu: 60
    # -- Scaling behaviour. The default adds or removes one router at a time, and ignores short peaks, because each step moves shards.
    behavior: {scaleUp: {stabilizationWindowSeconds: 300, policies: [{type: Pods, value: 1, periodSeconds: 300}]}, scaleDown: {stabilizationWindowSeconds: 3600, policies: [{type: Pods, value: 1, periodSeconds: 900}]}}
    # -- Further metrics of the HorizontalPodAutoscaler.
    # @schema {items: {type: object}}
    extraMetrics: []
  # -- Allows other numbers. One or two routers survive no failure, and an even number no more than the odd one below it.
  allowAnyCount: false
  # -- Number of shards. 0 gives a new cluster 256, and leaves a running one as it is. A change to another number reshards
  # the cluster after the routers' rollout, and all clients log in again.
  # @schema {minimum: 0, maximum: 4096}
  shards: 0
  # -- Lets routers read their StatefulSet, so that they hand over their shards when it is scaled down. Creates a Role.
  followStatefulSet: true
  # -- Spreads each shard's replicas over the nodes' zones. Creates a ClusterRole that may `get` nodes.
  zoneAware: false
  # -- Bootstraps a new cluster on the existing database if all routers' volumes are gone, as after a reinstall.
  autoRecover: false
  persistence:
    # -- Keeps the Raft logs on volumes. Without them, every restart replaces a member, and `autoRecover` is always on.
    enabled: true
    # -- Size of each volume.
    size: 10Gi
    # -- Storage class. Default: the cluster's. Logins wait for its `fsync`.
    storageClass: ""
  # -- Seconds that a router must be ready before a rolling update stops the next one.
  # @schema {minimum: 0}
  minReadySeconds: 10
  # -- Time for a surplus router to hand over its shards. A restart takes only seconds of it.
  # @schema {minimum: 60}
  terminationGracePeriodSeconds: 600
  # -- Resources of a router.
  resources: {requests: {cpu: 250m, memory: 512Mi}, limits: {memory: 4Gi}}
  # -- `nodeSelector`, `tolerations`, `affinity` and `topologySpreadConstraints`. Default: prefer different zones. `separateMachines` adds to the affinity.
  # @schema {propertyNames: {enum: [nodeSelector, tolerations, affinity, topologySpreadConstraints]}}
  scheduling: {}
  # -- Annotations of these pods, besides `pods.annotations`.
  podAnnotations: {}
  # -- Priority class of these pods. Default: `pods.priorityClassName`.
  priorityClassName: ""
  # -- The PodDisruptionBudget: `enabled`, and `maxUnavailable`, which is 0 or 1 because any two routers may hold a shard's quorum.
  # @schema {additionalProperties: false, properties: {enabled: {type: boolean}, maxUnavailable: {type: integer, minimum: 0, maximum: 1}}}
  disruptionBudget: {enabled: true, maxUnavailable: 1}

backup:
  # -- Creates a CronJob that makes and checks a backup, and then deletes the oldest. A cluster also gets the idle pod `NAME-tools`, to list and fetch them.
  enabled: false
  # -- Schedule in cron format. If backups are more than a day apart, raise the threshold of `VestaBackupOverdue`.
  # @schema {minLength: 1}
  schedule: "17 3 * * *"
  # -- Time zone of the schedule.
  # @schema {minLength: 1}
  timeZone: Etc/UTC
  # -- Number of backups to keep.
  # @schema {minimum: 1}
  keep: 7
  # -- Seconds after which a backup is stopped, so that the next one can start.
  # @schema {minimum: 1}
  timeoutSeconds: 21600
  # -- Leaves out the uploaded files, if you back up their bucket in another way.
  withoutUploads: false
  # -- Accepts a backup although the file storage has lost uploads.
  allowMissingFiles: false
  # -- `BUCKET` or `BUCKET/PREFIX` to use instead of a volume. It has the server and credentials of `s3`, and must differ from `s3.bucket`, which may be empty.
  # @schema {pattern: "^([A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*/?)?$"}
  bucket: ""
  persistence:
    # -- A claim of your own, for this release alone. Default: the claim `NAME-backups`, which outlives the release.
    existingClaim: ""
    # -- Size of that claim: room for one backup more than `keep`, and for an uncompressed copy of the database. It cannot shrink, even in a rollback.
    size: 20Gi
    # -- Storage class. Default: the cluster's.
    storageClass: ""
  # -- Source of the volume for temporary files of restores and of backups to a bucket, such as `ephemeral`. Default: an `emptyDir`.
  scratchVolume: {}
  # -- Resources of a backup's pod, and of `NAME-tools`.
  resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 1Gi}}

# -- Stops all servers and scheduled backups, for a restore or an import with `--overwrite`. The trial's pod, or a cluster's `NAME-tools`, stays for `kubectl exec`.
maintenance: false

pods:
  # -- Labels of all server pods.
  labels: {}
  # -- Annotations of all server pods.
  annotations: {}
  # -- Pod security context. The default meets the `restricted` Pod Security Standard.
  securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch, seccompProfile: {type: RuntimeDefault}}
  # -- Container security context.
  containerSecurityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
  # -- `false` runs the pods in a user namespace.
  hostUsers: true
  # -- Priority class.
  priorityClassName: ""
  # -- DNS options.
  dnsConfig: {options: [{name: ndots, value: "2"}]}
  # -- Revisions that the workloads keep.
  # @schema {minimum: 0}
  revisionHistoryLimit: 5
  # -- Further environment variables.
  # @schema {items: {type: object, required: [name]}}
  extraEnv: []
  # -- Further sources of environment variables.
  # @schema {items: {type: object}}
  extraEnvFrom: []
  # -- Further volumes.
  # @schema {items: {type: object, required: [name]}}
  extraVolumes: []
  # -- Further volume mounts.
  # @schema {items: {type: object, required: [name, mountPath]}}
  extraVolumeMounts: []
  # -- Further containers.
  # @schema {items: {type: object, required: [name]}}
  extraContainers: []

serviceAccount:
  # -- Annotations of the service accounts of all pods that reach S3 or the database, such as `eks.amazonaws.com/role-arn`. A change restarts the pods.
  annotations: {}
  # -- An existing service account for those pods instead. The chart binds their Roles to it.
  existing: ""
  # -- `annotations` or `existing` for one of `trial`, `router`, `manager`, `migration` and `backup`.
  # @schema {propertyNames: {enum: [trial, router, manager, migration, backup]}, additionalProperties: {type: object, additionalProperties: false, properties: {annotations: {type: object}, existing: {type: string}}}}
  components: {}

networkPolicy:
  # -- Creates NetworkPolicies that allow only the traffic that Vesta needs.
  enabled: true
  # -- Peers that may scrape metrics.
  # @schema {items: {type: object}}
  metricsFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  # -- Peers that may reach the plain HTTP port of the web listener. Default: all.
  # @schema {items: {type: object}}
  webFrom: []
  # -- Peers that may reach the console. Default: all.
  # @schema {items: {type: object}}
  consoleFrom: []
  # -- Peers besides the release's pods that may reach port 5280, for `vesta ctl --address`.
  # @schema {items: {type: object}}
  administrationFrom: []
  # -- Ports of PostgreSQL, its pooler and Citus workers, besides `postgresql.port`.
  # @schema {items: {type: integer}}
  databasePorts: [5432, 6432]
  # -- Ports of Redis and Sentinel.
  # @schema {items: {type: integer}}
  redisPorts: [6379, 6380, 26379]
  # -- Ports of the Kubernetes API server.
  # @schema {items: {type: integer}}
  apiServerPorts: [443, 6443, 8443]
  # -- Further egress rules.
  # @schema {items: {type: object}}
  extraEgress: []

telemetry:
  # -- Log level, optionally per module.
  logLevel: info,openraft=error,rustls=error
  # -- Log format.
  # @schema {enum: [human, json]}
  logFormat: json
  otlp:
    # -- OTLP endpoint for traces, metrics and logs, such as `http://collector.monitoring:4317`.
    # @schema {pattern: "^(https?://.+)?$"}
    endpoint: ""
    # -- Secret whose key `headers` has one `name=value` per line.
    headersSecret: ""
    # -- Fraction of messages and logins that are traced. Slow and failed ones are traced regardless.
    # @schema {type: number, minimum: 0, maximum: 1}
    traceRatio: 0.001
  prometheus:
    # -- Creates this Prometheus Operator object to scrape the pods.
    # @schema {enum: ["", PodMonitor, ServiceMonitor]}
    monitor: ""
    # -- Scrape interval.
    interval: 30s
    # -- Labels by which Prometheus selects the chart's objects.
    labels: {}
    rules:
      # -- Creates a PrometheusRule with Vesta's alerts.
      enabled: false
      # -- Label matchers that select this release's series. Default: its namespace and its pods' names.
      selector: ""
      # -- Where your copy of the manual's page on alerts is.
      runbookUrl: docs/operators/alerts.md
      # -- Time without a new sample after which a pod counts as absent. Default: 65s, or 5s more than a longer `interval`.
      # @schema {pattern: "^([1-9][0-9]*[smh])?$"}
      absentAfter: ""
      # -- Changes to single alerts, by name: `enabled`, `threshold`, `for`, `severity`, `labels` and `annotations`.
      # @schema {additionalProperties: {type: [object, "null"], additionalProperties: false, properties: {enabled: {type: boolean}, threshold: {type: [number, string], pattern: "^-?[0-9]*[.]?[0-9]+([eE][-+]?[0-9]{1,2})?$"}, for: {type: string, minLength: 2, pattern: "^([0-9]+d)?([0-9]+h)?([0-9]+m)?([0-9]+s)?$"}, severity: {type: string, minLength: 1}, labels: {type: object, propertyNames: {pattern: "^[A-Za-z_][A-Za-z0-9_]*$"}, additionalProperties: {type: [string, number, boolean]}}, annotations: {type: object, propertyNames: {pattern: "^[A-Za-z_][A-Za-z0-9_]*$"}, additionalProperties: {type: [string, number, boolean]}}}}}
      alerts: {}
  dashboards:
    # -- Creates a ConfigMap for each Grafana dashboard. In `overrides`, the one name `ConfigMap/vesta-dashboards` (for a release named `vesta`) stands for all of them.
    enabled: false
    # -- Labels by which Grafana's sidecar selects the ConfigMaps.
    # @schema {additionalProperties: {type: string}}
    labels: {grafana_dashboard: "1"}

probe:
  # -- Runs a pod that logs in through the Service and sends a message: `true`, `false`, or `auto` for whenever `telemetry` has a monitor, rules, dashboards or an OTLP endpoint.
  # @schema {type: [boolean, string], pattern: "^(auto|true|false)$"}
  enabled: auto
  # -- Seconds between checks.
  # @schema {minimum: 1, maximum: 3600}
  intervalSeconds: 10
  # -- Seconds for two logins and a message.
  # @schema {minimum: 1, maximum: 3600}
  timeoutSeconds: 8
  # -- Secret with the `username` and `password` of an account of `domain`. Default: the routers create an account, which needs the provider `internal`.
  existingSecret: ""
  # -- Secret with a private CA of the domain's certificate in `ca.crt`. The system's CAs and the certificate itself are always trusted.
  caSecret: ""
  oidc:
    # -- Logs in with this client's access tokens. The `password` in `probe.existingSecret` is then the client's secret.
    clientId: ""
    # -- The OpenID provider. Default: `config.authentication.oidc.issuer`.
    # @schema {pattern: "^(https?://.+)?$"}
    issuer: ""
    # -- Scopes to request, separated by spaces.
    scope: ""
  # -- Resources of the probe's pod.
  resources: {requests: {cpu: 10m, memory: 64Mi}, limits: {memory: 256Mi}}
  # -- Its `nodeSelector`, `tolerations` and `affinity`. Default: the node selector and tolerations of the routers or the trial.
  # @schema {propertyNames: {enum: [nodeSelector, tolerations, affinity, topologySpreadConstraints]}}
  scheduling: {}

preflight:
  # -- Before each install and upgrade, a Job checks the new configuration and its Secrets with the new image.
  enabled: true
  # -- Secrets and ConfigMaps (by name) and directories that this Job must not expect, because they come with the upgrade or are injected.
  # @schema {items: {type: string}}
  skip: [/vault/secrets, /var/run/secrets]
  # -- Refuses to render a key in `config` that this chart's version of Vesta lacks. Turn it off for an image of another version.
  checkKeys: true

# -- Before each upgrade and rollback, a Job prepares for new replica counts and volume sizes. It may change the release's workloads and claims.
prepareUpgrades: true

tests:
  # -- `helm test` deletes a connection manager's pod to test resumption, instead of cutting one connection. Grants `delete` on pods.
  deletePod: false

# -- Replaces the chart's name in labels and object names.
nameOverride: ""
# -- Replaces the prefix of all object names.
fullnameOverride: ""
# -- Installs into this namespace instead of the release's.
namespaceOverride: ""
# -- The cluster's DNS domain.
clusterDomain: cluster.local
# -- Labels of all objects and pods.
commonLabels: {}
# -- Changes any object, named as `Kind/name`: `merge` is merged into it, and `patch` is a JSON patch (add, replace, remove).
# @schema {additionalProperties: {type: object, additionalProperties: false, properties: {merge: {type: object}, patch: {type: array, items: {type: object, additionalProperties: false, required: [op, path], properties: {op: {enum: [add, replace, remove]}, path: {type: string, pattern: "^/"}, value: {}}}}}}}
overrides: {}
# -- Further objects. They are rendered as templates.
# @schema {items: {type: object, required: [apiVersion, kind, metadata]}}
extraObjects: []
# -- Do not set this. It tells the chart which values `helm upgrade --reuse-values` lacks.
valuesVersion: 0.1.4
