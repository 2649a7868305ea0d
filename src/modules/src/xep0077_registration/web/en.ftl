## Settings

key-modules-registration-enabled = Allow registration from chat clients
    .help = Users can delete their own account, and strangers can sign up if the next setting allows it.
    .words = inband account registration, in-band, self-registration, signup, register.inband
key-modules-registration-new_accounts = Anyone can create an account
    .help = Applies only while registration from chat clients is allowed.
    .words = inband account registration, register.inband
key-modules-registration-approval = New accounts need approval
    .help = They wait under Users › Registrations. Invited people need none.
key-modules-registration-password_change = Users can change their password
    .help = This works even while registration is off.
    .words = register.password
key-modules-registration-account_deletion = Users can delete their account
    .help = This works even while registration is off. It excludes administrators and directory users.
key-modules-registration-instructions = Registration instructions
    .help = Clients show this text in the registration form.

## Pages and forms

registration-approve = Approve
    .intro = The user can then log in with the password that they have chosen.
registration-reject = Reject
    .intro = The name becomes free again.
menu-page-registrations = Registrations

## Audit log

audited-registration-approve = { $actor } approved the registration of { $account }
audited-registration-reject = { $actor } rejected the registration of { $account }

## Notices

registration-not-found = No registration of { $account } waits for approval.
registration-name-taken = The name { $account } has been taken meanwhile. Reject this registration.
registration-rejected = Rejected the registration of { $account }.
