## Settings

key-modules-shared_state-enabled = Share state between connection managers
    .help = Needed for automatic certificates and for deleting expired files.
