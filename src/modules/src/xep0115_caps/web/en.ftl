## Settings

key-modules-caps-enabled = Detect client capabilities
    .help = Personal nodes need this to notify clients.
