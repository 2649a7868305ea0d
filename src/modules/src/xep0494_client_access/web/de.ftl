## Settings

key-modules-client_access-enabled = Benutzer können ihre Geräte verwalten
    .help = Sie können sie im Chat-Client auflisten und widerrufen.
