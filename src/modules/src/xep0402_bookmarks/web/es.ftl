## Settings

key-modules-bookmarks-enabled = Convertir marcadores
    .help = Los clientes antiguos y nuevos ven las mismas salas guardadas.
