## Settings

key-modules-last_activity-enabled = Mostrar la última conexión
    .help = Sus contactos pueden consultarla.
key-modules-last_activity-status_bytes_max = Longitud del último estado
    .help = Los textos más largos se recortan.
