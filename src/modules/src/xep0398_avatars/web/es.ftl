## Settings

key-modules-avatars-enabled = Convertir avatares
    .help = Los clientes antiguos y nuevos ven la misma imagen.
