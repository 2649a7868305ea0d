cluster-tab =
    .nodes = Nodes
    .shards = Shards
    .log = Log
cluster-health = Health
    .single = This server runs as a single process.
    .database = Database
    .settled = { $settled } of { $total } in place
    .unlimited = No limit
    .protocol = Protocol version of all routers
    .failed_messages = Failed messages (%, 2 min)
    .slow_messages = Slow messages (%, 2 min)
    .failed_logins = Failed logins (%, 2 min)
    .slow_logins = Slow logins (%, 2 min)
cluster-capacity = Capacity
    .note = Use of each limit on the busiest node listed below. Add capacity above 80 %. An autoscaler, if there is one, adds a node at 100 % of its target.
    .cpu = CPU
    .memory = Memory
    .files = Open files
    .connections = Connections
    .autoscaler_cpu = Autoscaler’s CPU target
    .autoscaler_connections = Autoscaler’s connection target
    .database_connections = Connections
    .database_reads = Read pool
    .database_writes = Write queue
cluster-state =
    .healthy = Healthy
    .changing = Rebalancing
    .degraded = Degraded
    .ready = Ready
    .draining = Draining
    .not-ready = Not ready
    .unreachable = Unreachable
cluster-role =
    .single = Single process
    .manager = Connection manager
    .router = Router
cluster-nodes = Nodes
    .note = Open a node to see its ports and its log.
    .empty = No node has joined yet.
    .gone = The cluster has no such node. It may have stopped or left.
    .node = Node
    .role = Type
    .status = State
    .version = Version
    .started = Started
    .sessions = Sessions
    .replicas = Shards
    .leads = As leader
    .address = Address
    .zone = Zone
    .problem = Cause
    .shards-left = { $count ->
        [one] 1 shard
       *[other] { $count } shards
    } left
    .sessions-left = { $count ->
        [one] 1 session
       *[other] { $count } sessions
    } left
cluster-shards = Shards
    .note = Each user and room belongs to one shard, whose leader handles its messages.
    .empty = The shards have not been placed yet.
    .shard = Shard
    .leader = Leader
    .no-leader = No leader
    .replicas = Replicas
    .moving_to = Moving to
    .term = Election term
    .sessions = Sessions
cluster-listeners = Listeners
    .empty = The node does not answer, or runs an earlier release.
    .clients-starttls = Clients (STARTTLS)
    .clients-direct-tls = Clients (direct TLS)
    .web-http = Web clients and files (HTTP)
    .web-https = Web clients and files (HTTPS)
    .web-acme = ACME challenges
    .servers-starttls = Other servers (STARTTLS)
    .servers-direct-tls = Other servers (direct TLS)
    .components = Components
    .components-tls = Components (TLS)
    .file-proxy = File transfer proxy
    .console-http = Console and API (HTTP)
    .console-https = Console and API (HTTPS)
    .administration-http = Health checks and metrics
    .administration-grpc = Remote administration (gRPC)
    .cluster-listen = Other nodes
cluster-log = Recent log lines
    .note = A node keeps its last 50 warnings and errors, and its last 50 informational lines.
    .warnings-note = Each node’s last 50 warnings and errors, up to 300 in all.
    .empty = Nothing has been reported.
    .time = Time
    .level = Level
    .node = Node
    .message = Message
    .all = All levels
    .warnings = Warnings and errors
    .errors = Errors only
    .info = Info
    .warn = Warning
    .error = Error

cluster-drain = Drain
    .intro = The connection manager moves its clients to the others, and then exits.
cluster-decommission = Decommission
    .intro = The router’s shards move to the others, and it leaves the cluster permanently.
cluster-size = Set size
    .intro = Routers beyond this number are decommissioned.
cluster-size-routers = Maximum number of routers
    .help = Leave it empty for no limit.
cluster-reshard = Change the number of shards
    .intro = All sessions end, and all clients log in again.
cluster-resharding = Changing to { $count }; logins wait
cluster-reshard-shards = Number of shards
cluster-clear-cache = Clear cache
    .intro = Logins cause more database reads until the cache has refilled.
cluster-restart = Restart
    .intro = Restarts the server, or in a cluster all connection managers at once. All clients are disconnected.
secrets-encrypt = Encrypt secrets
    .intro = Every router needs the same key file. A single process creates its own.
secrets-reset = Reset lost secrets
    .intro = Gives up the secrets that this router's key file cannot decrypt. The old key is useless afterwards.
cluster-shutdown = Shut down
    .intro = Stops the server, or in a cluster all connection managers. The console cannot start them again.
cluster-affected = { $count ->
        [one] 1 session is
       *[other] { $count } sessions are
    } connected.

cluster-cache-cleared = The caches are being cleared.
    .matches = All routers clear their caches within a second.
cluster-drain-started = { $node } is being drained.
    .matches = { $node } is being drained.
cluster-decommission-started = { $node } is handing over its shards.
    .matches = { $node } is handing over its shards.
secrets-encrypted = The stored secrets are encrypted.
secrets-were-reset = Restart all routers, and enter the secrets that the list of problems names.
cluster-reshard-started = The number of shards is set to { $count }.
    .matches = The number of shards is set to { $count }.
cluster-size-removed = The cluster has no maximum size.
    .matches = The cluster has no maximum size.
cluster-size-saved = The cluster has at most { $count ->
        [one] 1 router
       *[other] { $count } routers
    }.
    .matches = The cluster has at most { $count } routers.
cluster-restarting = Restarting { $count ->
        [one] 1 node
       *[other] { $count } nodes
    }.
    .matches = Restarting { $count } nodes.
cluster-stopping = Stopping { $count ->
        [one] 1 node
       *[other] { $count } nodes
    }.
    .matches = Stopping { $count } nodes.
cluster-error-last-manager = No other connection manager could take the clients.
    .matches = no other connection manager could take the clients
cluster-error-last-router = The last router cannot leave the cluster. Stop it instead.
    .matches = the last router can't leave: stop it instead
cluster-error-size = A cluster needs at least one router.
    .matches = a cluster has at least one router
    .field = routers
cluster-error-no-router = There is no router { $node }.
    .matches = the cluster has no router named { $node }
cluster-error-no-manager = There is no connection manager { $node }.
    .matches = there is no connection manager { $node }

cluster-database-sqlite = SQLite, without a second copy
    .matches = SQLite writes each commit to the disk before it is acknowledged; there is no second copy
cluster-database-standby = PostgreSQL, with a synchronous standby
    .matches = PostgreSQL has each commit on disk and at a synchronous standby before it is acknowledged
cluster-database-postgres = PostgreSQL, without a synchronous standby. A failover may lose the latest writes.
    .matches = PostgreSQL writes each commit to the disk before it is acknowledged; no synchronous standby is set, so a failover may lose the most recent writes
