## Settings

key-modules-ping-enabled = Answer pings
    .help = Clients check their connection with them.
