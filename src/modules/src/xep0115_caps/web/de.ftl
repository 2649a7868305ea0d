## Settings

key-modules-caps-enabled = Fähigkeiten der Clients erkennen
    .help = Persönliche Knoten brauchen das für Benachrichtigungen.
