## Settings

key-modules-broadcast-enabled = Difusiones a grupos
    .help = Un mensaje a `GRUPO@broadcast.DOMINIO` llega a todos los miembros.
key-modules-broadcast-senders = Usuarios que pueden difundir
    .help = Pueden escribir a cualquier grupo y, en `all@broadcast.DOMINIO`, a todos los conectados.
key-modules-broadcast-members = Los miembros pueden escribir a sus grupos
    .help = Incluye los grupos ocultos y los que contienen todas las cuentas.
