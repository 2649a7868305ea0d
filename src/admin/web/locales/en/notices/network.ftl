acme-binding-required = The CA requires external account binding. Set `acme.eab_key_id` and `acme.eab_key_file`.
acme-challenge-failed = { $cause }. Port 80 of this name must lead to this server.
acme-delayed = The CA's rate limit delays the order for { $domain } until { $date } { $time } UTC.
acme-not-used = { $domain } does not get its certificate by ACME.
acme-retrying = Contacting the CA for { $domain } now.
acme-timed-out = The order timed out.
acme-unreachable = Cannot reach the ACME server: { $cause }
analytics-refreshed = Updated today’s figures.
announcement-removed = Removed the message.
announcement-saved = Saved the message.
archive-account-missing = `with` needs an account.
archive-ambiguous = Choose either participants or a room.
archive-position-invalid = Invalid position.
archive-reason-missing = Enter a reason.
archive-search-empty = Specify an account, a room or some text.
ban-added = Banned { $network }.
ban-lifted = { $network } is no longer banned.
broadcast-sent = Sent the message to { $count ->
        [one] 1 session
       *[other] { $count } sessions
    }.
certificate-expired = The certificate expired on { $date }.
certificate-in-container = This is a { $format } file. Convert it with `{ $command }`.
certificate-in-file = { certificate-advice.file }
certificate-in-keystore = This is a Java keystore. Export the certificate and its key as PEM.
certificate-is-ca = It is self-signed, and marked as a CA.
certificate-is-request = This is a signing request. Upload the certificate that was issued for it.
certificate-issuer-unknown = It is self-signed, or its CA is not trusted.
certificate-missing = The files hold no certificate.
certificate-not-found = There is no certificate for { $domain }.
certificate-not-yet-valid = The certificate is not valid before { $date } { $time } UTC.
certificate-removed = The uploaded certificate of { $domain } is removed.
certificate-shared = Other domains depend on the certificate of { $domain }. Ask an administrator of all domains.
certificate-storage-full = All uploaded certificates together can have at most 4 MiB.
certificate-stored = Stored the new certificate of { $domain }. Not all nodes have confirmed it yet.
certificate-too-large = The certificate with its chain and key must be at most 32 KiB.
certificate-unnamed = The certificate has no subject alternative name, so clients would reject it.
certificate-unreadable = The file is damaged, or is not a certificate or private key in PEM or DER.
certificate-unusable = The certificate cannot be used: { $cause }.
certificate-upload-not-found = { $domain } has no uploaded certificate.
certificate-uploaded = { $domain } uses the new certificate.
certificate-uploaded-partly = { $domain } uses the new certificate. Certificates outside its chain were left out: { $count }.
certificate-version-1 = It has X.509 version 1, which cannot hold a DNS name.
certificate-wrong-name = The certificate is for { $names }, not for { $domain }.
certificate-wrong-usage = The certificate is not issued for TLS servers.
check-timed-out = No answer in time.
cluster-cache-cleared = The caches are being cleared.
cluster-reshard-started = The number of shards is set to { $count }.
cluster-restarting = Restarting { $count ->
        [one] 1 node
       *[other] { $count } nodes
    }.
cluster-size-removed = The cluster has no maximum size.
cluster-size-saved = The cluster has at most { $count ->
        [one] 1 router
       *[other] { $count } routers
    }.
cluster-size-zero = A cluster needs at least one router.
cluster-stopping = Stopping { $count ->
        [one] 1 node
       *[other] { $count } nodes
    }.
dialback-started = The peer has not accepted the certificate of { $local }; trying dialback.
dialback-succeeded = Dialback has succeeded.
dns-lookup-failed = Cannot look up { $name }: { $cause }
dns-timed-out = The DNS server did not answer in time.
domain-not-local = { $local } is not a domain of this server.
durability-no-standby = PostgreSQL, without a synchronous standby. A failover may lose the latest writes.
durability-sqlite = SQLite, without a second copy
durability-standby = PostgreSQL, with a synchronous standby
durability-neon = Neon, with a quorum of safekeepers
federation-disabled = { federation-off }
ip-address-invalid = "{ $text }" is not an IP address.
last-manager = No other connection manager could take the clients.
last-router = The last router cannot leave the cluster. Stop it instead.
manager-draining = { $manager } is being drained.
manager-not-found = There is no connection manager "{ $manager }".
message-sent = Sent the message to { $to }.
online-state-needs-upgrade = The online state is unknown until all routers are upgraded.
outcomes-poor = { $failed } failed and { $slow } slow, of { $total } in two minutes
peer-accepted = The peer has accepted the certificate of { $local }.
peer-certificate-tolerated = TLS is up; the policy accepts an invalid certificate: { $rest }
peer-certificate-valid = TLS is up, and the certificate is valid for { $remote }.
peer-connected-starttls = Connected to { $address }, for STARTTLS.
peer-connected-tls = Connected to { $address }, for direct TLS.
peer-connecting = Still connecting to { $peer }. The list will show the outcome.
peer-denied = The federation settings do not allow { $peer }.
peer-failed = { $rest }
peer-handshake-failed = The TLS handshake has failed: { $cause }.
peer-is-local = { $peer } is a domain of this server.
peer-ready = The stream is ready; options: { $options }.
peer-records-found = DNS has { $count } usable SRV records for { $domain }.
peer-route-static = A static route replaces DNS for { $remote }.
peer-unreachable = Cannot connect to { $host } at { $address }: { $cause }.
peer-untrusted = The certificate is not valid for { $remote }: { $rest }
peer-without-address = { $host } has no address in DNS.
peer-without-service = The SRV records of { $remote } say that it does not federate.
peer-without-tls = The peer does not offer TLS.
period-reversed = The last day is before the first.
private-key-ambiguous = The files hold more than one private key.
private-key-encrypted = The key has a passphrase. Remove it with `{ $command }`.
private-key-mismatch = The key does not belong to the certificate.
private-key-missing = Choose the file with the private key too.
private-key-unsupported = The key must be RSA with 2048 to 8192 bits, ECDSA with P-256, P-384 or P-521, or Ed25519.
reshard-in-progress = Another change of the number of shards is in progress: see `vesta ctl cluster status`.
reshard-needs-cluster = A single process chooses its number of shards itself; only a cluster can be resharded.
reshard-needs-upgrade = These nodes run a release that cannot reshard; upgrade them first: { $nodes }.
router-answer-unreadable = Cannot read a router's answer: { $cause }.
router-leaving = { $router } is handing over its shards.
router-not-found = There is no router "{ $router }".
search-index-off = This server has no search index, so searches already cover old messages.
search-index-required = A search for text needs storage.search_index; without it, specify an account or a room.
search-index-started = Indexing has begun. The log says when it is complete.
session-closed = Closed { $session }.
session-not-found = There is no session { $session }.
session-query-needs-upgrade = Searching, filtering and sorting work once all routers are upgraded.
shard-count-invalid = The number of shards must be 1 to { $max }.
trace-limit-reached = Too many accounts are being traced.
trace-export-too-long = Traces can be exported for at most one day.
trace-started = Started tracing { $account }.
trace-stopped = Stopped tracing { $account }.
trace-too-long = A trace may last at most one hour.
job-not-found = No job has this name.
job-postponed-too-long = A job can wait at most { $max } minutes.
jobs-need-upgrade = Jobs can be managed once all routers are upgraded.
