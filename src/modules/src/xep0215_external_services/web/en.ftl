## Settings

key-modules-external_services-enabled = Offer servers for calls
    .help = Clients need them for calls across firewalls.
    .words = external service discovery, media proxy, Jingle
key-modules-external_services-services = STUN and TURN servers
    .help = Such as `stun:turn.example.com` or `turn:turn.example.com:3478`. TURN needs the secret below.
key-modules-external_services-secret = TURN secret
    .help = Shared with the TURN servers.
key-modules-external_services-secret_file = File with the TURN secret
    .help = Keeps the secret out of the configuration file.
key-modules-external_services-credentials_seconds = TURN credentials expire after
    .help = Clients then request new ones.
