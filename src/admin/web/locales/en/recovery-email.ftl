## For users

account-recovery = Recovery email
    .intro = If you forget your password, we send a link to this address. Other users cannot see it.
    .help = Empty the field to remove the address.
    .submit = Save address
    .missing = Add a recovery email, in case you forget your password
account-confirmation = Confirm your email address
    .intro = Links to reset your password will go to { $email }.
    .submit = Confirm address
account-confirmation-email =
    The owner of { $account } at { $name } wants to get password reset links at this address.
    To confirm that, open this link within { $minutes } min:

    { $link }

    If that is not your account, ignore this email.
    .subject = Confirm your email address for { $name }
account-replaced-email =
    Password reset links for { $account } at { $name } no longer go to this address.

    If you did not make this change, someone else has your password. Contact your administrator.
    .subject = Your recovery email for { $name } has changed

## For administrators

user-set-recovery-email = Set recovery email
    .intro = Password reset links go to this address. It is not part of the public profile.
    .confirmed = { $email } (confirmed by the user)
user-set-recovery-email-email = { account-recovery }
    .help = { account-recovery.help }
domain-adopt-emails = Adopt email addresses
    .intro = Users without a recovery email will get their password reset links at the address that is in their profile now. Nobody has confirmed these addresses, so do this only if you trust them, such as after an import.
