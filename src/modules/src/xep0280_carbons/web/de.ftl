## Settings

key-modules-carbons-enabled = Nachrichten auf alle Geräte kopieren
    .help = Jedes Gerät eines Benutzers sieht die ganze Unterhaltung.
