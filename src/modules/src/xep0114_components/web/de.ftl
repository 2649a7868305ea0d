## Settings

key-modules-components-enabled = Externe Komponenten auflisten
    .help = Clients finden sie über die Dienstsuche.
