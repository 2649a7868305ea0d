## Settings

key-modules-shared_state-enabled = Zustand zwischen Verbindungsmanagern teilen
    .help = Nötig für automatische Zertifikate und das Löschen abgelaufener Dateien.
