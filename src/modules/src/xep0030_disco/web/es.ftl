## Settings

key-modules-disco-enabled = Responder al descubrimiento de servicios
    .help = Sin él, los clientes no encuentran salas, subidas ni otras funciones.
