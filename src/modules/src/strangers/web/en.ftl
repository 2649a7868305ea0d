## Settings

key-modules-strangers-enabled = Refuse messages from strangers
    .help = Also refuses room invitations, presence and calls from people whom the recipient does not know.
key-modules-strangers-allowed_domains = Trusted domains
    .help = Their users are never strangers. Add your own domain to refuse only outsiders.
