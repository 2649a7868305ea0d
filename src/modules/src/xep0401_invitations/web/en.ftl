## Settings

key-modules-invitations-enabled = Allow invitation links
    .help = Users can create links that make the recipient their contact.
key-modules-invitations-accounts = Who can invite new users
    .help = Their invitations can create an account, even while registration is off.
    .nobody = Nobody
    .administrators = Administrators
    .users = Every user
key-modules-invitations-administrators = Invitation administrators
    .help = These users count as administrators when they invite from a chat client.
key-modules-invitations-valid_days = Invitations expire after
    .help = An unused link stops working then.
key-modules-invitations-open_max = Open invitations per user
    .help = The most unused links that a user can have.

## Pages and forms

invitations = Open invitations
    .empty = There are no open invitations.
    .user_name = User name
    .creator = Invited by
    .expires = Expires
    .any-name = Not fixed
    .by-script = Command line or API
invitations-off = Allow invitations
    .accounts = Invitations cannot create accounts at this domain until an administrator allows that.
    .enabled = Invitations are turned off at this domain.
invite-create = Create invitation
    .intro = You get a link with which one person can create an account, in the browser or in a chat app.
invite-create-user_name = User name
    .help = Leave it empty to let the person choose.
invite-created = The invitation is ready
    .intro = Send this link to the person, or let them scan the code. It is shown only now.
    .for-apps = Direct link for chat apps
invite-revoke = Revoke
    .title = Revoke invitation
    .intro = The link stops working.
    .choose = Choose an invitation in the list first.
account-site = Account page
    .note = Here users edit their profile, revoke devices and export their data.
    .url = Address
    .password_change = Password change
    .reset_by_email = Password reset by email
    .account_deletion = Account deletion
    .no-url = Links to the users' web pages need the settings `web.public_url` and `account_pages.enabled`.
menu-page-invitations = Invitations

## Audit log

audited-invite-create = { $actor } created an invitation for { $invited }
audited-invite-revoke = { $actor } revoked an invitation to { $domain }

## Notices

invitation-accounts-disabled = { invitations-off.accounts }
invitation-domain-too-long = The domain is too long to have invitations.
invitation-limit-reached = There are too many open invitations. Revoke some first.
invitation-name-invalid = { account-error.user-name }
invitation-name-repeated = The user name is given twice.
invitation-name-taken = { account-error.name-taken }
invitation-not-found = This invitation is no longer open.
invitation-revoked = Revoked the invitation.
