## Settings

key-modules-mucsub-enabled = Permitir suscripciones a salas
    .help = { apps-mucsub.help }
key-modules-mucsub-subscribers_per_room = Suscriptores por sala
    .help = Un dominio remoto puede tener la mitad. 0 significa sin límite.
key-modules-mucsub-subscriptions_per_account = Suscripciones a salas por usuario
    .help = En cada servicio de salas. Los moderadores solo pueden usar la mitad. 0 significa sin límite.
key-modules-mucsub-subscribe_others = Usuarios a los que un moderador puede suscribir
    .help = Reciben los mensajes de la sala sin que se les pregunte.
    .local = Contactos y usuarios de este dominio
    .contacts = Contactos
    .nobody = Nadie
key-modules-mucsub-offline_messages_max = Mensajes pendientes por sala
    .help = Es el máximo que recibe un suscriptor al iniciar sesión. Con 0 no se envía ninguno.
key-modules-mucsub-in_user_archive = Mostrar las salas suscritas en el archivo del usuario
    .help = Cada mensaje se sigue guardando una sola vez.
