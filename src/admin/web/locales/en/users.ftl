users = { menu-page-users }
    .empty = This domain has no users yet.
    .account = User name
    .name = { user-field-name }
    .email = { user-field-email }
    .online = Presence
    .status = Status
    .last_seen = Last seen
    .created = Created
    .any-presence = Online and offline
    .any-status = Active and locked
user-state =
    .active = Active
    .locked = Locked
    .online = Online
    .offline = Offline
user-tab =
    .overview = Overview
    .logins = Logins
    .groups = Groups
    .sessions = Sessions
    .devices = Devices
    .contacts = Contacts
    .files = Files
    .data = Properties and data
    .trace = Trace
    .inbox = { apps-inbox }
    .rooms = { rooms }
user-show = Account
    .no-role = Regular user
    .domain-role = { $role } for { $domain }
    .server-role = { $role } for all domains
    .now = Now
    .client = Last client
    .offline-messages = Offline messages

## Creation and profile

user-add = Create user
user-add-account = { users.account }
user-add-password = Password
user-update = Edit user
user-field-vcard = vCard as XML
user-field-account = User
user-field-name = Full name
user-field-email = Email
user-field-nickname = Nickname
user-field-phone = Phone
user-field-organisation = Organisation
user-field-title = Job title
user-field-locked = { user-state.locked }
    .help = A locked user cannot log in.

## Password, lock and provider

user-passwd = Set password
    .intro = The user is logged out on all devices.
user-field-password = New password
user-lock = Lock
    .intro = A locked user is logged out on all devices, and cannot log in. Their data stays.
user-lock-duration = Duration
    .open = Until unlocked
    .until = until
user-unlock = Unlock
    .intro = An unlocked user can log in again.
user-set-provider = Change login provider
    .intro = The new provider's user with the same name takes over the account's data and granted role. The earlier password and all sessions end.
    .no-other = This domain has no other provider. Set one up under "{ menu-section.access }".
user-field-provider = Login provider
    .internal = Password on this server
    .ldap = LDAP directory
    .oidc = { menu-page-oidc }
    .plugin = Plug-in
    .kerberos = Kerberos
    .jwt = { menu-page-jwt }

## Rename

user-rename = Rename
    .intro = The user keeps their password, contacts, rooms and messages, and must log in again with the new name.
user-field-new_name = { users.account }

## Export, deletion and erasure

user-export = Export data
    .intro = A ZIP archive with everything about the user, including messages and files. The audit log records the export.
    .submit = Download
user-remove = Delete
    .intro = An account is deleted with its contacts, messages and files. Other users and rooms keep their copies of its messages.
user-erase = Erase all personal data
    .intro = Deletes the account, and also its messages in rooms and in others' archives, its entries in contact lists, and its name in the audit log.
    .submit = Erase
user-field-keep_conversations = Let others keep their conversations
user-erased = Erased { $account }.
user-erased-counts = Files: { $files }. Entries in contact lists: { $entries }. Messages elsewhere: { $messages }.
