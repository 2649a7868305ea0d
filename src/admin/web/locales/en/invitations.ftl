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

## The account page

account-site = Account page
    .note = Here users edit their profile, revoke devices and export their data.
    .url = Address
    .password_change = Password change
    .reset_by_email = Password reset by email
    .account_deletion = Account deletion
    .no-url = Links to the users' web pages need the settings `web.public_url` and `account_pages.enabled`.

## Password reset

user-reset-link = Create reset link
    .intro = With this link, the user can choose a new password once. The current password works until then. Earlier links stop working.
    .submit = Create link
    .created = The reset link is ready
    .result = Give this link only to the owner of { $account }. It is shown only now.
user-reset-link-account = User
mail-test = Send test email
    .intro = Checks the mail server that sends password reset links.
mail-test-recipient = Email address
mail-test-email = { $name } can send email through this mail server.
    .subject = Test email from { $name }

## Single sign-on

account-redirect-uri = For the users' account page, also add this one:
registrations = { menu-page-registrations }
    .empty = No registration waits for approval. You can require approval in the settings.
    .account = { user-field-account }
    .requested = Requested
    .waiting = Registrations that wait for approval: { $count }
registration-approve = Approve
    .intro = The user can then log in with the password that they have chosen.
registration-reject = Reject
    .intro = The name becomes free again.
logo-upload = Upload logo
    .intro = The account pages show it beside the service's name.
logo-upload-image = { key-account_pages-logo }
    .help = { key-account_pages-logo.help }
logo-remove = Remove logo
