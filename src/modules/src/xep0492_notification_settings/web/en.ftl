## Settings

key-modules-notification_settings-enabled = Respect muted conversations
    .help = A conversation that the user has muted causes no push notification. With a push app or the inbox, this applies even if the switch is off.
