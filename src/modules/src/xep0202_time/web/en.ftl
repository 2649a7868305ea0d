## Settings

key-modules-time-enabled = Tell the time
    .help = Clients can ask for the server's clock.
