## Settings

key-modules-displayed-enabled = Sincronizar el estado de lectura
    .help = Un mensaje leído en un dispositivo cuenta como leído en los demás.
key-modules-displayed-announce_server_assist = Anunciar la asistencia del servidor para el estado de lectura
    .help = Gajim 2.1 falla si está activado.
