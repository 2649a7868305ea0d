## Settings

key-modules-components-enabled = Listar componentes externos
    .help = Los clientes los encuentran por descubrimiento de servicios.
