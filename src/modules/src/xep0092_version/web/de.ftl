## Settings

key-modules-version-enabled = Softwareversion nennen
    .help = Clients können Name und Version des Servers abfragen.
key-modules-version-show_os = Betriebssystem nennen
    .help = Sein Name wird der Version hinzugefügt.
