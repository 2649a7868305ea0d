## Settings

key-modules-avatars-enabled = Avatare umwandeln
    .help = Alte und neue Clients sehen dasselbe Bild.
