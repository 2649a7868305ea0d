## Settings

key-modules-avatars-enabled = Convert avatars
    .help = Old and new clients see the same picture.
