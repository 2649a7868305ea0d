## Settings

key-modules-ping-enabled = Responder a pings
    .help = Los clientes comprueban así su conexión.
