## Settings

key-modules-privilege-enabled = Allow privileged components
    .help = A component acts for users, within its configured rights.
