### The label and explanation of each configuration key. `.words` has further search terms, such as Openfire's names.

## authentication

key-authentication-providers = Login methods
    .help = They are tried in this order. Set up LDAP or single sign-on before you choose it. Guests need a domain of their own.
    .words = anonymous login, SASL mechanisms, xmpp.auth.anonymous, provider.auth.className
    .internal = Vesta's passwords
    .ldap = LDAP directory
    .oidc = Single sign-on
    .plugin = Plug-in
    .kerberos = Kerberos
    .certificate = Client certificates
    .anonymous = Anonymous guests
    .jwt = { menu-page-jwt }
key-authentication-scram_iterations = Password hashing rounds
    .help = SCRAM iterations for new passwords, at least 10,000. Clients compute them at each login.
    .words = sasl.scram-sha-1.iteration-count
key-authentication-partial_verifiers = Accept imported password hashes
    .help = Accounts with hashes for only some SCRAM mechanisms can log in. Anyone can then find out that such an account exists.
key-authentication-password_length_min = Minimum password length
    .help = In characters. Existing passwords stay valid.
    .words = password policy
key-authentication-web_password_length_min = Password length on web pages
    .help = The minimum in the console, on the account pages and on the chat page.
key-authentication-password_deny_list = Forbidden passwords
    .help = They are refused as new passwords, in any letter case.
    .words = password policy
key-authentication-password_deny_list_file = File of forbidden passwords
    .help = One per line, up to 64 MiB.
key-authentication-password_mechanisms = Password login methods
    .help = Without any, clients need Kerberos, a certificate or a token.
    .words = sasl.mechs
    .scram = SCRAM
    .plain = PLAIN
key-authentication-allowed_networks = Allowed client networks
    .help = If any are listed, clients can log in only from these address ranges.
    .words = xmpp.client.login.allowed
key-authentication-blocked_networks = Blocked client networks
    .help = Clients cannot log in from these address ranges.
    .words = xmpp.client.login.blocked
key-authentication-sasl2 = Offer faster login
    .help = Modern clients connect in fewer steps, with SASL2 and Bind 2.
key-authentication-token_lifetime = Remember unused devices for
    .help = A device can log in with its FAST token for this long. 0 turns these tokens off.
key-authentication-external_token_lifetime = Confirm external logins again after
    .help = A device that logged in by LDAP, single sign-on or certificate must then do so again.
key-authentication-client_ca_file = CAs of client certificates
    .help = A PEM file, needed for logins by certificate.
    .words = mutual authentication, truststore
key-authentication-tls_version_min = Oldest TLS version
    .help = Clients with an older version cannot connect.
    .words = SSL, encryption protocols
key-authentication-require_channel_binding = Require channel binding
    .help = Allows only logins that are bound to the TLS connection. Browsers cannot do that.
key-authentication-require_post_quantum = Require post-quantum key exchange
    .help = Clients without X25519MLKEM768 cannot connect.

## authentication.ldap

key-authentication-ldap-preset = Directory type
    .help = Saving it sets the filters and attributes that you have not changed.
    .generic = Other
    .active-directory = Active Directory
    .openldap = OpenLDAP
    .freeipa = FreeIPA
    .lldap = LLDAP
key-authentication-ldap-urls = Directory servers
    .help = In order of preference, such as `ldaps://dc1.example.com`.
    .words = ldap.host, ldap.port
key-authentication-ldap-starttls = Use StartTLS
    .help = Without it, `ldap://` connections send passwords in plaintext.
    .words = ldap.startTlsEnabled
key-authentication-ldap-ca_file = CAs of the directory
    .help = A PEM file. By default, the system's CAs are trusted.
key-authentication-ldap-bind_dn = Service account
    .help = The DN that searches the directory. If empty, searches are anonymous.
    .words = administrator DN, ldap.adminDN
key-authentication-ldap-bind_password = Service account's password
    .help = It is never shown again.
    .words = ldap.adminPassword
key-authentication-ldap-bind_password_file = File with the service account's password
    .help = Keeps the secret out of the configuration file.
key-authentication-ldap-base_dn = Base DN
    .help = Users are searched below this entry.
    .words = ldap.baseDN
key-authentication-ldap-user_filter = User filter
    .help = Selects the entries that are users.
    .words = ldap.searchFilter
key-authentication-ldap-username_attribute = User name attribute
    .help = Usually `uid`, or `sAMAccountName` for Active Directory.
    .words = ldap.usernameField
key-authentication-ldap-username_suffix = User name suffix
    .help = Follows the name in that attribute. For `userPrincipalName` and `mail`, the default is @ and the domain.
    .words = ldap.usernameSuffix
key-authentication-ldap-group_base_dn = Base DN of groups
    .help = By default, groups are searched below the base DN.
key-authentication-ldap-group_filter = Group filter
    .help = Selects the entries that are groups.
    .words = ldap.groupSearchFilter
key-authentication-ldap-nested_groups = Include nested groups
    .help = The members of a group within a group count as members.
key-authentication-ldap-primary_groups = Count primary groups
    .help = Users are members of the group that `primaryGroupID` or `gidNumber` names.
key-authentication-ldap-shared_groups = Groups in contact lists
    .help = Their members see each other as contacts. `*` means all groups.
key-authentication-ldap-unshared_groups = Groups that are not shared
    .help = They are read for use in rooms and bookmarks, and appear in no contact list.
key-authentication-ldap-room_members = Groups as room members
    .help = Makes a directory group the members of an existing room.
    .key = Room address
    .value = Group
key-authentication-ldap-create_accounts = Create all accounts in advance
    .help = Users can then be found and get messages before their first login.
key-authentication-ldap-sync_interval = Read the directory every
    .help = A disabled user loses their sessions after about this time.
key-authentication-ldap-removal_percent_max = Largest removal without confirmation
    .help = In percent of the users, groups, memberships or roles. 100 turns the check off.
key-authentication-ldap-timeout = Directory timeout
    .help = For connecting, and for each request.
key-authentication-ldap-pool_size = Simultaneous directory logins
    .help = Per router. Each uses two connections.
key-authentication-ldap-page_size = Directory page size
    .help = Entries per request when the directory is listed.
    .words = ldap.pagedResultsSize
key-authentication-ldap-vcard-name = Full name attributes
    .help = The first one that an entry has is used. If empty, users fill in the field.
    .words = user mapping, ldap.nameField
key-authentication-ldap-vcard-given_name = Given name attributes
    .help = The first one that an entry has is used. If empty, users fill in the field.
key-authentication-ldap-vcard-family_name = Family name attributes
    .help = The first one that an entry has is used. If empty, users fill in the field.
key-authentication-ldap-vcard-email = Email attributes
    .help = The first one that an entry has is used. If empty, users fill in the field.
    .words = ldap.emailField
key-authentication-ldap-vcard-phone = Telephone attributes
    .help = The first one that an entry has is used. If empty, users fill in the field.
key-authentication-ldap-vcard-organisation = Organisation attributes
    .help = The first one that an entry has is used. If empty, users fill in the field.
key-authentication-ldap-vcard-title = Job title attributes
    .help = The first one that an entry has is used. If empty, users fill in the field.

## authentication.kerberos

key-authentication-kerberos-keytab_file = Keytab
    .help = The file with the keys of the service principal.
    .words = GSSAPI, SSO, sasl.gssapi.config
key-authentication-kerberos-realms = Realms that can log in
    .help = If empty, only the keytab's realm. Equal names in these realms share an account.
    .words = sasl.realm, sasl.approvedRealms
key-authentication-kerberos-hostname = Host name of the service principal
    .help = It tells clients which ticket to request.

## authentication.oidc

key-authentication-oidc-issuer = Issuer
    .help = The provider's URL, exactly as its tokens name it.
key-authentication-oidc-ca_file = CAs of the provider
    .help = A PEM file. By default, the system's CAs are trusted.
key-authentication-oidc-client_id = Client ID
    .help = Vesta's name at the provider.
key-authentication-oidc-client_secret = Client secret
    .help = Needed for token introspection and the console's login.
key-authentication-oidc-client_secret_file = File with the client secret
    .help = Keeps the secret out of the configuration file.
key-authentication-oidc-audiences = Accepted audiences
    .help = A token must name one of them. If empty, it must name the client ID.
key-authentication-oidc-introspect = Ask the provider about every token
    .help = A revoked token is then refused at once.
key-authentication-oidc-required_scope = Required scope
    .help = Access tokens must have it, such as `xmpp`.
key-authentication-oidc-scopes = Requested scopes
    .help = The console asks for them at login.
key-authentication-oidc-accept_id_tokens = Accept ID tokens
    .help = Whoever sees a user's ID token can then log in as that user.
key-authentication-oidc-required_claims = Required claims
    .help = Every user must have them. Google needs `hd=example.com` to keep private accounts out.
key-authentication-oidc-client_scopes = Scopes for chat clients
    .help = A client without a token is told to ask for them.
key-authentication-oidc-subject_claim = User ID claim
    .help = Set it if `sub` differs between a user's tokens. Okta and Entra ID need no setting.
key-authentication-oidc-username_claim = User name claim
    .help = Choose one that users cannot change.
key-authentication-oidc-username_domain = Domain in user names
    .help = A name with @ must end in it. The default is the chat domain.
key-authentication-oidc-groups_claim = Groups claim
    .help = A dot selects a nested claim, as in `realm_access.roles`.
key-authentication-oidc-allowed_groups = Groups that can log in
    .help = If empty, all of the provider's users can.
key-authentication-oidc-timeout = Provider timeout
    .help = For each request.

## authentication.ldap.roles, authentication.oidc.roles

key-authentication-ldap-roles-administrator = Groups of administrators
    .help = Their members have this role in the console.
key-authentication-oidc-roles-administrator = Groups of administrators
    .help = Their members have this role in the console.
key-authentication-ldap-roles-operator = Groups of operators
    .help = Their members have this role in the console.
key-authentication-oidc-roles-operator = Groups of operators
    .help = Their members have this role in the console.
key-authentication-ldap-roles-user_manager = Groups of user managers
    .help = Their members have this role in the console.
key-authentication-oidc-roles-user_manager = Groups of user managers
    .help = Their members have this role in the console.
key-authentication-ldap-roles-viewer = Groups of viewers
    .help = Their members have this role in the console.
key-authentication-oidc-roles-viewer = Groups of viewers
    .help = Their members have this role in the console.

## federation

key-federation-allow = Allowed servers
    .help = If not empty, only these domains are reachable. Subdomains are included.
    .words = server to server whitelist, S2S, xmpp.server.permission
key-federation-deny = Blocked servers
    .help = These domains are never reachable. Subdomains are included.
    .words = server to server blacklist, S2S
key-federation-dialback = Accept servers without a valid certificate
    .help = They are checked by dialback. Whoever controls DNS can then impersonate them.
    .words = self-signed, xmpp.server.dialback.enabled
key-federation-dialback_domains = Servers that need no valid certificate
    .help = They can always use dialback. Subdomains are included.
key-federation-certificate_domains = Servers that always need a valid certificate
    .help = They can never use dialback. Subdomains are included.
key-federation-starttls = Server ports (STARTTLS)
    .help = Usually `:5269`. Federation is off unless a server port is set.
key-federation-trusted_proxies = Trusted proxies
    .help = Hosts in these ranges can state any client address. If unset, the trusted load balancers of the client ports apply.
key-federation-direct_tls = Server ports (direct TLS)
    .help = Usually `:5270`.
key-federation-ca = Additional trusted CAs
    .help = PEM files, in addition to the system's CAs.
    .words = truststore
key-federation-routes = Fixed routes
    .help = These addresses replace DNS for their domains.
    .words = dnsutil.dnsOverride
key-federation-private_ranges = Private networks for servers
    .help = DNS may lead to these private address ranges.
key-federation-stanza = Maximum stanza size from servers
    .help = Also applies to components.
key-federation-stanzas_per_second = Stanzas per second and server connection
    .help = Beyond that, the server reads more slowly.
key-federation-bytes_per_second = Data per second and server connection
    .help = Beyond that, the server reads more slowly.
key-federation-queue_timeout = Wait for an unreachable server
    .help = After this time, a message's sender gets an error.
key-federation-queue_messages = Queued messages per server
    .help = One sender can use half.
key-federation-queue_size = Queue size per server
    .help = One sender can use half.
key-federation-idle_timeout = Close idle server connections after
    .help = They open again when needed.
    .words = xmpp.server.idle

## files

key-files-directory = Directory for files
    .help = In a cluster, all connection managers must share it. A single server uses its data directory by default.
key-files-s3_bucket = S3 bucket
    .help = Stores the files instead of a directory. Nothing else may use it.
key-files-s3_endpoint = S3 server
    .help = The default is Amazon's.
key-files-s3_virtual_hosted = Bucket in the host name
    .help = For providers that refuse the bucket’s name in the path.
key-files-s3_ca = CA of the S3 server
    .help = A PEM file, if a private CA issued the server’s certificate.
key-files-s3_region = S3 region
    .help = Where the bucket is.
key-files-s3_access_key_id = S3 access key
    .help = By default, the environment or the machine's role provides it.
key-files-s3_secret_file = File with the S3 secret
    .help = Keeps the secret out of the configuration file.
key-files-sweep_interval = Delete expired files every
    .help = Their links stop working as soon as they expire.

## proxy

key-proxy-enabled = Offer the file transfer proxy
    .help = Clients send files to each other through it (SOCKS5).
    .words = xmpp.proxy.enabled
key-proxy-listen = Proxy ports
    .help = The addresses at which the proxy listens.
    .words = 7777
key-proxy-trusted_proxies = Trusted proxies
    .help = Hosts in these ranges can state any client address. If unset, the trusted load balancers of the client ports apply.
key-proxy-public_host = Public name of the proxy
    .help = The default is the first domain.
    .words = xmpp.proxy.externalip
key-proxy-public_port = Public port of the proxy
    .help = The default is the first proxy port.

## web

key-web-http = Web ports (HTTP)
    .help = Expose them only to a proxy with TLS. A single server uses `127.0.0.1:7070` by default.
    .words = HTTP binding, BOSH, WebSocket, httpbind.port.plain
key-web-https = Web ports (HTTPS)
    .help = A single server uses `127.0.0.1:7443` by default.
    .words = HTTP binding, BOSH, WebSocket, httpbind.port.secure
key-web-public_url = Public web address
    .help = Links to files and account pages begin with it.
key-web-public_ips = Public IP addresses
    .help = If set, clients that support it connect without SRV records.
key-web-certificate = Web certificate
    .help = A PEM file, needed if the public address is not at a chat domain.
key-web-key = Key of the web certificate
    .help = A PEM file with the private key.
key-web-origins = Allowed websites
    .help = Their pages can use WebSocket and BOSH. `*` means all.
    .words = CORS
key-web-trusted_proxies = Trusted proxies
    .help = Hosts in these ranges can state any client address. If unset, the trusted load balancers of the client ports apply.
key-web-chat = Offer the chat page
    .help = Users chat in the browser, at `/chat/`.
    .words = inVerse, web client
key-web-chat_directory = Directory of the chat page
    .help = `vesta chat-page install` fills it.

## console

key-console-enabled = Serve the console
    .help = Also serves the REST APIs.
key-console-trusted_proxies = Trusted proxies
    .help = Hosts in these ranges can state any client address. If unset, the trusted load balancers of the client ports apply.
key-console-allowed_networks = Allowed console networks
    .help = If any are listed, the console and the REST APIs answer only these address ranges.
    .words = adminConsole.access.ip-allowlist
key-console-blocked_networks = Blocked console networks
    .help = The console and the REST APIs refuse these address ranges.
    .words = adminConsole.access.ip-blocklist
key-console-http = Console port (HTTP)
    .help = A single server uses `127.0.0.1:9090` by default.
    .words = adminConsole.port
key-console-https = Console port (HTTPS)
    .help = For access from other machines, such as `:9443`.
    .words = adminConsole.securePort, 9091
key-console-certificate = Console certificate
    .help = A PEM file. By default, the domains' certificates are used.
key-console-key = Key of the console certificate
    .help = A PEM file with the private key.
key-console-public_url = Public address of the console
    .help = An `http://` address allows logins without TLS.
key-console-openfire_secret_file = File with the Openfire API secret
    .help = Scripts for Openfire's REST API can keep their secret.
    .words = plugin.restapi.secret
key-console-openfire_userservice = Offer Openfire's user service
    .help = It takes passwords in URLs, which proxies may log.

## administration

key-administration-http = Port for health checks and metrics
    .help = It has no login, so keep it private.
    .words = Prometheus
key-administration-grpc = Port for remote commands
    .help = A single server accepts `vesta ctl` from other machines here.
key-administration-first_admin = First administrator
    .help = This account is created once.
key-administration-first_admin_password_file = File with the first administrator’s password
    .help = The file may be deleted once the account exists.
key-administration-admins = Permanent administrators
    .help = They administer all domains.
    .words = admin.authorizedJIDs
key-administration-audit_retention = Keep the audit log for
    .help = If not set, entries are kept forever.
key-administration-login_history_retention = Keep the login history for
    .help = It includes IP addresses. 0 turns the history off and deletes it.
key-administration-probe_password_file = File with the probe's password
    .help = The server creates an account with it, which monitors logins and delivery.
key-administration-dns_servers = DNS servers for the DNS check
    .help = Set them if this network sees other records than clients do.

## acme

key-acme-enabled = Order certificates automatically
    .help = For each domain without one. This accepts the issuer's terms of service.
    .words = Let's Encrypt, letsencrypt
key-acme-directory = ACME server
    .help = The URL of its directory.
key-acme-email = ACME contact
    .help = The issuer writes to this email address.
key-acme-http = Ports for ACME challenges
    .help = Port 80 of each domain must lead here or to the web listener.
key-acme-ca = CA of the ACME server
    .help = A PEM file. By default, the system's CAs are trusted.
key-acme-eab_key_id = Key id for account binding
    .help = Some CAs require external account binding (EAB), and issue this id with a key.
key-acme-eab_key_file = File with the key for account binding
    .help = The HMAC key from the CA, in base64url.
key-acme-profile = Certificate profile
    .help = Such as `shortlived`. By default, the CA chooses.

## clients

key-clients-starttls = Client ports (STARTTLS)
    .help = Most clients connect to port 5222.
    .words = C2S, xmpp.socket.plain.port
key-clients-direct_tls = Client ports (direct TLS)
    .help = Encrypted from the first byte, usually at port 5223.
    .words = legacy SSL, xmpp.socket.ssl.port
key-clients-trusted_proxies = Trusted load balancers
    .help = Hosts in these ranges can state any client address.
key-clients-require_tls = Require encryption
    .help = Clients must use TLS before they log in.
    .words = STARTTLS policy, SSL
key-clients-certificate_reload_interval = Check certificate files every
    .help = A changed file is loaded without a restart.
key-clients-ack_timeout = Wait for an acknowledgement
    .help = A client that stays silent for this long counts as disconnected. 0 disables this.
key-clients-keepalive_interval = Probe idle clients after
    .help = This detects dead connections.
    .words = xmpp.client.idle.ping
key-clients-tcp_user_timeout = Timeout for unacknowledged data
    .help = Beyond that, the connection is closed.
key-clients-idle_timeout = Disconnect idle clients after
    .help = Counted from the last data that the client sent.
    .words = idle connections policy, xmpp.client.idle
key-clients-resume_timeout = Time to resume a session
    .help = A disconnected client stays online for this long. 0 turns resumption off.
    .words = stream management
key-clients-push_resume_timeout = Time to resume a session with push
    .help = The client stays in its rooms for this long.
key-clients-resume_location = Address for resuming
    .help = If not set, clients reconnect as usual.
key-clients-leader_timeout = Wait for a shard's leader
    .help = After this time, its clients are asked to reconnect elsewhere.
key-clients-drain_timeout = Draining time
    .help = A stopping connection manager moves its clients away during this time.
key-clients-drain_delay = Delay before draining
    .help = Gives the load balancer time to notice.

## rebalancing

key-rebalancing-enabled = Move sessions to new connection managers
    .help = Needs a load balancer without affinity.
key-rebalancing-tolerance_percent = Rebalancing tolerance
    .help = How far a connection manager’s sessions may exceed the mean, in percent.
key-rebalancing-sessions_per_second = Sessions moved per second
    .help = The limit for each connection manager.
key-rebalancing-delay = Delay before rebalancing
    .help = How long the cluster must have been healthy and unchanged.

## limits

key-limits-exempt = Networks without limits
    .help = No limit per address and no ban applies to them.
key-limits-stanza_before_login = Maximum stanza size before login
    .help = Beyond that, the connection is closed.
key-limits-stanza = Maximum stanza size
    .help = Beyond that, the connection is closed.
    .words = message size, packet size
key-limits-login_timeout = Time to log in
    .help = Beyond that, the connection is closed.
key-limits-handshake_timeout = Time for the TLS handshake
    .help = Some clients ask their user about the certificate during it.
key-limits-concurrent_logins = Simultaneous logins
    .help = Per connection manager. Further logins wait.
key-limits-login_stanzas = Login work in flight
    .help = A ceiling, in stanzas per thread. Less protects online users from delays, and more speeds up logins.
key-limits-login_queue_timeout = Longest wait for a login
    .help = A client that would wait longer is told to retry.
key-limits-logins_per_second = Logins per second
    .help = Per connection manager. Further logins wait.
key-limits-memory = Memory limit
    .help = At 90 %, new clients are turned away. 0 means the container's limit.
key-limits-connections = Connections per node
    .help = Anything beyond this limit is refused.
key-limits-connections_per_address = Connections per IP address
    .help = Anything beyond this limit is refused.
key-limits-connections_per_second = New connections per second and IP address
    .help = Bursts can be ten times as large. File transfers count too.
key-limits-stanzas_per_second = Stanzas per second and client
    .help = Beyond that, the server reads more slowly.
    .words = rate limit
key-limits-bytes_per_second = Data per second and client
    .help = Beyond that, the server reads more slowly.
    .words = rate limit
key-limits-login_attempts = Login attempts per connection
    .help = Beyond that, the connection is closed.
key-limits-failed_logins = Failed logins before an IP ban
    .help = Counted within ten minutes. Accounts are never locked by this.
    .words = lockout, brute force
key-limits-ban_duration = Duration of an IP ban
    .help = For bans after failed logins.
key-limits-registrations_per_hour = Sign-ups per hour and IP address
    .help = At each connection manager. 0 means no limit.
key-limits-limit_loopback_registrations = Limit sign-ups from this machine
    .help = Applies the hourly limit to loopback addresses too.
key-limits-send_buffer = Queue for a slow client
    .help = Beyond that, the connection is closed.
key-limits-roster_items = Contacts per user
    .help = Anything beyond this limit is refused.

## components

key-components-listen = Component ports
    .help = They have no TLS, so keep them private.
    .words = 5275
key-components-trusted_proxies = Trusted proxies
    .help = Hosts in these ranges can state any client address. If unset, the trusted load balancers of the client ports apply.
key-components-direct_tls = Component ports (direct TLS)
    .help = For components on other machines.
key-components-external = External components
    .help = The gateways and bots that can connect.

## plugins

key-plugins-private_ranges = Private networks for webhooks
    .help = Webhooks can be sent to these private address ranges.
key-plugins-ca_file = CAs of plug-ins and webhooks
    .help = A PEM file. By default, the system's CAs are trusted.
key-plugins-grpc = Plug-ins in the file
    .help = The console can add more.
key-plugins-webhooks = Webhooks in the file
    .help = The console can add more.
key-plugins-rules = Filter rules in the file
    .help = The console can add more.

## bridges

key-bridges-irc = IRC bridges
    .help = They link rooms to IRC channels.
key-bridges-mqtt = MQTT bridges
    .help = They link rooms, nodes and chats to MQTT topics.
key-bridges-matrix = Matrix bridges
    .help = They link rooms to Matrix rooms.

## telemetry

key-telemetry-log = Log level
    .help = Applies to all nodes within seconds. Debugging writes many lines.
    .words = log.debug.enabled
    .error = Errors
    .warn = Warnings
    .info = Information
    .debug = Debugging
key-telemetry-format = Log format
    .help = JSON suits log collectors.
    .human = Text
    .json = JSON
key-telemetry-otlp = OpenTelemetry collector
    .help = Traces, metrics and logs are sent there. `OTEL_*` variables override this section.
key-telemetry-protocol = Collector protocol
    .help = By default HTTP for port 4318, and otherwise gRPC.
key-telemetry-headers = Collector headers
    .help = Sent with each request, such as an API key.
key-telemetry-headers_file = File with collector headers
    .help = Keeps the secret out of the configuration file.
key-telemetry-metrics_interval = Export metrics every
    .help = At most once per second.
key-telemetry-trace_ratio = Share of traced messages
    .help = From 0 to 1. Slow and failed ones are always traced.
key-telemetry-trace_slow_after = Count as slow after
    .help = Slower messages and logins are traced.
key-telemetry-traces_per_second = Traces per second
    .help = The limit per node for each kind of trace.

## Top level

key-name = Node name
    .help = The default is the name in its certificate, or the host name.
key-threads = Worker threads
    .help = 0 means one per core.
key-auto_reload = Reload the file when it changes
    .help = As if the process got SIGHUP, within five seconds.
key-hosts = Domains in the file
    .help = The console can add more.
    .words = xmpp.domain

## storage

key-storage-url = Database
    .help = SQLite for a single server, or a PostgreSQL URL. A file with the URL replaces this value.
    .words = JDBC
key-storage-url_file = File with the database URL
    .help = Keeps the secret out of the configuration file.
key-storage-password_file = File with the database password
    .help = Keeps the secret out of the configuration file.
key-storage-pool_mode = Mode of the connection pooler
    .help = Choose “transaction” behind PgBouncer in transaction mode.
key-storage-secrets_key_file = File with the key of the stored secrets
    .help = Every router needs the same key.
key-storage-replica_url = URL of the read replicas
    .help = Standbys that serve archive searches, analytics and exports.
key-storage-replica_url_file = File with the URL of the read replicas
    .help = Keeps the secret out of the configuration file.
key-storage-pool_size = Database connections
    .help = Per router, besides two for writes. From 12 threads on, further writers take up to a third of them.
key-storage-connect_timeout = Database connection timeout
    .help = For one attempt.
key-storage-retry_timeout = Retry during an outage for
    .help = After that, operations fail until the database is back.
key-storage-search_index = Full-text index
    .help = Needed to search the archive by words. It takes disk space and time.
key-storage-exact_retention = Delete expired messages immediately
    .help = Otherwise PostgreSQL keeps them hidden until their partition is dropped.
key-storage-cache_size = Cache size
    .help = Memory per router for the data of offline users.
    .words = cache summary
key-storage-worker_pool_size = Connections to each Citus worker
    .help = Per router, for reads. Writes use one more. With 0, routers connect only to the coordinator.

## redis

key-redis-url = Redis server
    .help = Connection managers share limits and bans through it.
key-redis-url_file = File with the Redis URL
    .help = Keeps the secret out of the configuration file.
key-redis-password_file = File with the Redis password
    .help = Keeps the secret out of the configuration file.

## cluster

key-cluster-listen = Cluster port
    .help = A router listens here for other nodes.
key-cluster-join = Routers to join
    .help = A node learns of the others from the first that it reaches.
    .words = clustering, Hazelcast
key-cluster-address = Address of this router
    .help = Other nodes reach it there. The default is its name and the cluster port.
key-cluster-zone = Availability zone
    .help = A shard's replicas are spread over zones.
key-cluster-rejoin = Rejoin after removal
    .help = A removed router deletes its Raft data and joins as a new member.
key-cluster-auto_recover = Recover automatically
    .help = If all routers are lost, new ones form a cluster on the same database.
key-cluster-shards = Shards
    .help = The number for a new cluster. 0 means 256. A single server ignores it.
key-cluster-auto_reshard = Reshard automatically
    .help = Applies a changed number of shards once all routers have it. All sessions end.
key-cluster-manager_timeout = Wait for a connection manager
    .help = After this time without a link, it counts as lost.
key-cluster-router_replacement_timeout = Replace an unreachable router after
    .help = Its shards get new replicas if three routers remain. 0 disables this.
key-cluster-evict_slow_router = Evict a slow router
    .help = A router that is much slower than the others gives up its leaderships until it recovers.
key-cluster-shard_recovery_timeout = Recover a leaderless shard after
    .help = It restarts from the remaining replicas. This should be longer than a reboot.
key-cluster-machine = Machine
    .help = The status warns when nodes share one.
key-cluster-finalize_after = Finalize an upgrade after
    .help = Counted from when the last router is upgraded. Until then, the routers can be rolled back.
key-cluster-hold_feature_level = Hold the feature level
    .help = An upgrade is finalized only by hand.
key-cluster-decommission_timeout = Time to hand over shards
    .help = A router that is being removed keeps running for this long.
key-cluster-ca = Cluster CA
    .help = A PEM file with the issuer of the nodes' certificates.
key-cluster-certificate = Node certificate
    .help = A PEM file that identifies this node to the others.
key-cluster-key = Key of the node certificate
    .help = A PEM file with the private key.
key-cluster-insecure_plain_text = No TLS between nodes
    .help = Also turns off their authentication. Only for development or a service mesh.

## kubernetes

key-kubernetes-statefulset = StatefulSet of the routers
    .help = Its replica count becomes the cluster's size.
key-kubernetes-node = Kubernetes node
    .help = Its label provides the zone, if none is set.
key-kubernetes-pod_deletion_cost = Remove the emptiest pod first
    .help = Connection managers tell Kubernetes how many clients they have.

## account_pages

key-account_pages-enabled = Offer account pages
    .help = Users manage their account, accept invitations and reset passwords at `/account/`.
key-account_pages-name = Name of your service
    .help = Shown on the account pages and in emails. The default is the domain.
    .words = branding
key-account_pages-logo = Logo
    .help = An SVG, PNG, JPEG or WebP file of up to 256 KiB.
    .words = branding
key-account_pages-reset_link_lifetime = Password reset links expire after
    .help = A link in an email is valid for an hour at most.

## smtp

key-smtp-host = Mail server
    .help = If it is set, users can reset a forgotten password by email.
    .words = email settings, mail.smtp.host
key-smtp-port = Mail server's port
    .help = By default 587 for STARTTLS, 465 for TLS, and otherwise 25.
    .words = mail.smtp.port
key-smtp-security = Mail encryption
    .help = Plaintext is only for a relay on the same machine.
    .words = mail.smtp.ssl
    .starttls = STARTTLS
    .tls = TLS
    .none = Plaintext
key-smtp-from = Sender of emails
    .help = Users see this name and address.
key-smtp-username = User name at the mail server
    .help = Needed if the server requires a login.
key-smtp-password = Mail password
    .help = Only needed with a user name.
key-smtp-password_file = File with the mail password
    .help = Keeps the secret out of the configuration file.
key-smtp-ca = CA of the mail server
    .help = A PEM file. By default, the system's CAs are trusted.
key-smtp-oauth-token_url = OAuth token URL
    .help = For Microsoft 365 and Gmail. The mail password is then the client secret.
    .words = XOAUTH2, Office 365, Exchange
key-smtp-oauth-client_id = OAuth client id
    .help = From the application's registration.
key-smtp-oauth-scope = OAuth scope
    .help = Leave it empty for Microsoft 365 and Gmail.
key-smtp-oauth-refresh_token_file = File with the refresh token
    .help = Gmail needs one.

## push

key-push-apps = Push apps
    .help = Your own apps, with their keys for APNs, FCM and Web Push.
key-push-allow_private = Private addresses for Web Push
    .help = Every user can make the server send requests to these ranges.
key-push-queue_notifications = Queued notifications
    .help = Per app, provider and router. A full queue drops its oldest.
key-push-queue_size = Memory for queued notifications
    .help = { key-push-queue_notifications.help }

## authentication.jwt

key-authentication-jwt-secret = Shared key
    .help = At least 32 bytes, for HS256, HS384 and HS512.
key-authentication-jwt-secret_file = File with shared keys
    .help = One key per line. A change needs no restart.
key-authentication-jwt-key_file = File with public keys
    .help = JWKS, JWK or PEM. A change needs no restart.
key-authentication-jwt-jwks_url = Key set URL
    .help = The HTTPS address of the app's public keys (JWKS).
key-authentication-jwt-ca_file = CAs of the key set URL
    .help = { key-authentication-oidc-ca_file.help }
key-authentication-jwt-timeout = Key set timeout
    .help = { key-authentication-oidc-timeout.help }
key-authentication-jwt-issuer = { key-authentication-oidc-issuer }
    .help = If set, a token's `iss` must be exactly this.
key-authentication-jwt-audiences = { key-authentication-oidc-audiences }
    .help = A token must name one of them. If empty, it must name the chat domain.
key-authentication-jwt-require_audience = Refuse tokens without an audience
    .help = Turn it off only if the keys sign nothing but this domain's tokens.
key-authentication-jwt-required_claims = { key-authentication-oidc-required_claims }
    .help = Every token must have them, such as `chat=true`.
key-authentication-jwt-username_claim = { key-authentication-oidc-username_claim }
    .help = { key-authentication-oidc-username_claim.help }
key-authentication-jwt-username_domain = { key-authentication-oidc-username_domain }
    .help = { key-authentication-oidc-username_domain.help }
