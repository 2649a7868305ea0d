## Settings

key-modules-new_accounts-enabled = Neue Konten begrenzen
    .help = Konten mit einer Rolle sind ausgenommen.
key-modules-new_accounts-strangers_per_day = Fremde pro Tag für ein neues Konto
    .help = Nachrichten, Kontaktanfragen und Einladungen zählen. 0 bedeutet keine Grenze.
key-modules-new_accounts-age_days = Ein Konto ist neu für
    .help = Danach gilt diese Grenze nicht mehr.
