## Settings

key-modules-account_limits-enabled = Limits einzelner Konten anwenden
    .help = Die Einträge stehen in der Konfigurationsdatei.
key-modules-account_limits-overrides = Limits einzelner Konten und Gruppen
    .help = Sitzungen und Räume, etwa eines Bots.
