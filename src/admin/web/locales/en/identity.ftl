identity-secret = Leave it empty to keep the saved one.
identity-all-domains = Only an administrator of all domains can change or test how users log in.

## LDAP

ldap-configure = Edit directory
    .connection = Connection
ldap-field-logins = Log in with the directory
    .help = Save and test the connection before you turn this on.
ldap-field-preset = Directory type
    .help = Saving it sets the filters and attributes that you have not changed.
    .generic = Other
    .active-directory = Active Directory
    .openldap = OpenLDAP
    .freeipa = FreeIPA
    .lldap = LLDAP
ldap-field-urls = Servers
    .help = One URL per line.
ldap-field-starttls = Use StartTLS
    .help = Encrypts connections to `ldap://` servers.
ldap-field-bind_dn = Service account
ldap-field-bind_password = Service account's password
ldap-field-base_dn = Base DN
    .help = Users are searched below this entry.
ldap-field-user_filter = User filter
    .help = Active Directory: `(&(objectCategory=person)(objectClass=user))`
ldap-field-username_attribute = User name attribute
    .help = OpenLDAP: `uid`. Active Directory: `sAMAccountName`.
ldap-field-sync_interval = Synchronization interval
    .minutes = { $count } { $count ->
        [one] minute
       *[other] minutes
    }
ldap-field-shared_groups = Groups in contact lists
    .help = Type a directory group's name and press Enter. `*` means all groups.
ldap-field-unshared_groups = Other groups
    .help = They are synchronized, but not shown in contact lists.
ldap-field-administrators = Administrators
    .help = The groups whose members are administrators.
ldap-field-room_members = Room members
    .key = Room's address
    .value = Group
ldap-test = Test directory
    .intro = Connects with the saved settings. Name a user to test a login too.
ldap-field-user = User name
ldap-field-password = Password
ldap-sync = Synchronize now
    .intro = Reads the directory's users and groups.
ldap-confirm = Confirm removal
    .intro = Confirm only if these entries were removed on purpose. Users keep their data.
    .users = Users
    .groups = Groups
    .memberships = Memberships
    .roles = Roles
    .examples = Examples
ldap-status = Last synchronization
    .finished = Finished
    .users = Users
    .updated = Updated
    .disabled = Disabled
    .groups = Groups
    .problems = Problems
    .missing_groups = Missing groups

## OpenID Connect

oidc-configure = Edit provider
    .client = OpenID Connect
    .redirect = Register a client at your provider, with this redirect URI:
    .tokens = Claims and tokens
oidc-field-logins = Log in with the provider
oidc-field-issuer = Issuer
oidc-field-client_id = Client ID
oidc-field-client_secret = Client secret
oidc-field-administrators = { ldap-field-administrators }
    .help = { ldap-field-administrators.help }
oidc-field-username_claim = User name claim
oidc-field-groups_claim = Groups claim
oidc-field-scopes = Scopes
oidc-field-audiences = Audiences
    .help = By default, an access token must be for the client ID.
oidc-field-introspect = Ask the provider about every token
oidc-field-accept_id_tokens = { key-authentication-oidc-accept_id_tokens }
    .help = { key-authentication-oidc-accept_id_tokens.help }
oidc-field-required_claims = { key-authentication-oidc-required_claims }
    .help = { key-authentication-oidc-required_claims.help }
oidc-field-client_scopes = { key-authentication-oidc-client_scopes }
    .help = { key-authentication-oidc-client_scopes.help }
oidc-field-required_scope = { key-authentication-oidc-required_scope }
    .help = { key-authentication-oidc-required_scope.help }
oidc-test = Test provider
    .intro = Connects with the saved settings.
oidc-field-token = Access token to check (optional)
