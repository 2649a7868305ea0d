## Settings

key-modules-shared_state-enabled = Compartir estado entre gestores de conexiones
    .help = Necesario para certificados automáticos y para borrar archivos caducados.
