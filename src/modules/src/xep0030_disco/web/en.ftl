## Settings

key-modules-disco-enabled = Answer service discovery
    .help = Without it, clients do not find rooms, uploads or other features.
