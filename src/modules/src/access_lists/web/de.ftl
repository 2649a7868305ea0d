## Settings

key-modules-access_lists-enabled = Zugriffslisten anwenden
    .help = Die beiden Listen gelten für alle Benutzer der Domain.
key-modules-access_lists-blocked = Gesperrte Adressen und Domains
    .help = Sie und die Benutzer können einander nicht erreichen. Subdomains sind eingeschlossen.
    .words = blacklist
key-modules-access_lists-allowed = Erlaubte Adressen und Domains
    .help = Wenn nicht leer, sind außerhalb der Domain nur diese erreichbar.
    .words = whitelist
