## Settings

key-modules-bookmarks-enabled = Convert bookmarks
    .help = Old and new clients see the same saved rooms.
