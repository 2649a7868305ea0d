## Settings

key-modules-new_accounts-enabled = Limit new accounts
    .help = Accounts with a role are exempt.
key-modules-new_accounts-strangers_per_day = Strangers per day for a new account
    .help = Messages, contact requests and invitations count. 0 means no limit.
key-modules-new_accounts-age_days = An account is new for
    .help = Afterwards, it has no such limit.
