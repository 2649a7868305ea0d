## Settings

key-modules-time-enabled = Uhrzeit nennen
    .help = Clients können die Serverzeit abfragen.
