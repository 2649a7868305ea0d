## Settings

key-modules-components-enabled = List external components
    .help = Clients find them by service discovery.
