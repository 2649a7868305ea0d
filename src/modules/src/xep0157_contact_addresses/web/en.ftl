## Settings

key-modules-contact_addresses-enabled = Publish contact addresses
    .help = Users and other operators can look up the addresses below.
key-modules-contact_addresses-abuse = Contact for abuse
    .help = Links that begin with `mailto:`, `xmpp:` or `https:`.
key-modules-contact_addresses-admin = Contact for administration
    .help = Links that begin with `mailto:`, `xmpp:` or `https:`.
key-modules-contact_addresses-feedback = Contact for feedback
    .help = Links that begin with `mailto:`, `xmpp:` or `https:`.
key-modules-contact_addresses-sales = Contact for sales
    .help = Links that begin with `mailto:`, `xmpp:` or `https:`.
key-modules-contact_addresses-security = Contact for security
    .help = Links that begin with `mailto:`, `xmpp:` or `https:`.
key-modules-contact_addresses-status = Status pages
    .help = Such as `https://status.example.com`.
key-modules-contact_addresses-support = Contact for support
    .help = Links that begin with `mailto:`, `xmpp:` or `https:`.
