## Settings

key-modules-delegation-enabled = Allow delegation to components
    .help = A component answers its configured requests in place of the server.
