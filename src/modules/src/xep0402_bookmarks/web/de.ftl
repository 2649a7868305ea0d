## Settings

key-modules-bookmarks-enabled = Lesezeichen umwandeln
    .help = Alte und neue Clients sehen dieselben gespeicherten Räume.
