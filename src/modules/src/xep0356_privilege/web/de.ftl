## Settings

key-modules-privilege-enabled = Privilegierte Komponenten erlauben
    .help = Eine Komponente handelt im Rahmen ihrer Rechte für Benutzer.
