## Settings

key-modules-access_lists-enabled = Apply the access lists
    .help = The two lists below apply to all users of the domain.
key-modules-access_lists-blocked = Blocked addresses and domains
    .help = They and the users cannot reach each other. Subdomains are included.
    .words = blacklist
key-modules-access_lists-allowed = Allowed addresses and domains
    .help = If not empty, users can reach only these outside their domain.
    .words = whitelist
