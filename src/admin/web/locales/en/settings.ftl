settings =
    .search = Find a setting
    .all-topics = All topics
    .all-domains = For all domains that have no value of their own.
    .one-domain = Changes apply only to { $domain }.
    .only-global = Change for all domains
    .overridden = These domains use their own value instead:
    .more-domains = and { $count } more
    .not-for-domain = These settings are for the whole server, and need a role for all domains.
    .file = To change a setting of the configuration file, edit its key there or in the environment, and restart. This page shows the values with which this node started.
    .conflict = The saved settings cannot be applied, so the values here may not be in effect. { $cause }
    .related = See also:
setting-update = Change settings
setting-set = Change setting
setting-reset = Reset setting
setting-source =
    .default = Default
    .inherited = Set for all domains
    .domain = Set for this domain
    .database = Changed
    .file = Set in the file or environment
    .file-only = Default · file only
settings-reset =
    .default = Reset to the default
    .inherited = Use the value for all domains
    .unused = Delete the unused saved value
settings-value =
    .true = On
    .false = Off
    .hidden = Set, but not shown
    .kept = Saved. Type to replace it.
settings-unit = Unit
    .B = bytes
    .s = seconds
    .min = minutes
    .h = hours
    .d = days
settings-amount =
    .s = { $count } { $count ->
        [one] second
       *[other] seconds
    }
    .min = { $count } { $count ->
        [one] minute
       *[other] minutes
    }
    .h = { $count } { $count ->
        [one] hour
       *[other] hours
    }
    .d = { $count } { $count ->
        [one] day
       *[other] days
    }

## Topics

settings-topic-registration = Registration and passwords
    .help = Sign-up, password rules and invitations
settings-topic-login = Login and security
    .help = Login methods, encryption and failed logins
settings-topic-messages = Messages
    .help = Message of the day, offline messages and push notifications
settings-topic-archive = Archiving
    .help = What is archived, and for how long
settings-topic-rooms = Group chat
    .help = Who creates and administers rooms, and their limits
settings-topic-upload = File transfer
    .help = Upload sizes, quotas, storage and the proxy
settings-topic-calls = Calls
    .help = STUN and TURN servers for audio and video
settings-topic-contacts = Contacts and profiles
    .help = Contact lists, user search and private data
settings-topic-privacy = Spam and blocking
    .help = Strangers, reports and blocked addresses
settings-topic-federation = Federation
    .help = Server to server: who may connect, and how
settings-topic-web = Web and email
    .help = HTTP binding, account pages, email, the console and ACME
settings-topic-connections = Client connections
    .help = Ports, timeouts and rate limits
settings-topic-ldap = LDAP directory
    .help = All directory options, roles and profile fields
settings-topic-oidc = OpenID Connect
    .help = All options and roles of single sign-on
settings-topic-apps = { menu-page-apps }
    .help = Native push, room subscriptions, inbox, app tokens and the back end
settings-topic-pubsub = Publish-subscribe
    .help = The pubsub service and personal nodes
settings-topic-information = Public information
    .help = Contact addresses, and what the server says about itself
settings-topic-integrations = Components and plug-ins
    .help = External components, webhooks, bridges and extensions
settings-topic-logging = Logs and monitoring
    .help = Log level, metrics and traces
settings-topic-system = Database and cluster
    .help = This node, PostgreSQL, Redis and Kubernetes
settings-topic-changed = Changed settings
    .help = Everything that was set here or in the file

## Sections

settings-section-sign-up = Sign-up
settings-section-passwords = Passwords
settings-section-invitations = Invitations
settings-section-login = Login
settings-section-kerberos = Kerberos
settings-section-encryption = Encryption
settings-section-failed-logins = Failed logins
settings-section-announcements = Announcements
settings-section-offline = Offline messages
settings-section-devices = Several devices
settings-section-push = Push notifications
settings-section-archive = Message archive
settings-section-audit = Audit log
settings-section-rooms = Rooms
settings-section-room-limits = Limits in rooms
settings-section-upload = File upload
settings-section-files = File storage
settings-section-proxy = File transfer proxy
settings-section-calls = STUN and TURN
settings-section-rosters = Contact lists
settings-section-profiles = Profiles and private data
settings-section-spam = Spam protection
settings-section-access-lists = Access lists
settings-section-account-limits = Limits of single accounts
settings-section-peers = Other servers
settings-section-server-connections = Server to server connections
settings-section-web = Web listener
settings-section-account-pages = Account pages
settings-section-mail = Email
settings-section-console = Admin console
settings-section-acme = Automatic certificates (ACME)
settings-section-clients = Ports and timeouts
settings-section-limits = Limits on clients
settings-section-ldap = Directory
settings-section-ldap-roles = Roles from directory groups
settings-section-ldap-profiles = Profile fields
settings-section-oidc = Provider
settings-section-oidc-roles = Roles from the provider's groups
settings-section-native-push = { apps-push }
settings-section-mucsub = { apps-mucsub }
settings-section-inbox = { apps-inbox }
settings-section-jwt = { apps-tokens }
settings-section-back-end = { apps-back_end }
settings-section-pubsub = Pubsub service
settings-section-pep = Personal nodes (PEP)
settings-section-contact-addresses = Contact addresses
settings-section-discovery = Queries about the server
settings-section-components = External components
settings-section-plugins = Plug-ins and bridges
settings-section-extensions = Extensions
settings-section-logging = Logs
settings-section-telemetry = Metrics and traces
settings-section-node = This node
settings-section-database = Database
settings-section-cluster = Cluster
settings-section-other = Other

## Messages of commands
