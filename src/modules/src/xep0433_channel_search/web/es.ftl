## Settings

key-modules-channel_search-enabled = Permitir buscar salas
    .help = Los clientes pueden buscar entre las salas públicas.
