## Settings

key-modules-account_limits-enabled = Apply the limits of single accounts
    .help = The entries are set in the configuration file.
key-modules-account_limits-overrides = Limits of single accounts and groups
    .help = Sessions and rooms, for example of a bot.
