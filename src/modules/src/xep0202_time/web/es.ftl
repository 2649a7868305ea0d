## Settings

key-modules-time-enabled = Indicar la hora
    .help = Los clientes pueden consultar la hora del servidor.
