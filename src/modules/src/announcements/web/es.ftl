## Settings

key-modules-announcements-enabled = Enviar anuncios al conectarse
    .help = Activa el mensaje del día y el de bienvenida.
key-modules-announcements-motd = Mensaje del día
    .help = Cada usuario lo recibe una vez al conectarse.
key-modules-announcements-welcome = Mensaje de bienvenida
    .help = Para quienes se conectan por primera vez.
