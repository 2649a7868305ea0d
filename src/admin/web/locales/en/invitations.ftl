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
logo-upload = Upload logo
    .intro = The account pages show it beside the service's name.
logo-upload-image = { key-account_pages-logo }
    .help = { key-account_pages-logo.help }
logo-remove = Remove logo
