## Settings

key-modules-blocking-enabled = Los usuarios pueden bloquear a otros
    .help = Si se desactiva, las listas guardadas no tienen efecto.
    .words = privacy lists
key-modules-blocking-items_max = Direcciones bloqueadas por usuario
    .help = Se rechaza lo que supere este límite.
