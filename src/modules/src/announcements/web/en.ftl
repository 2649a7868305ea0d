## Settings

key-modules-announcements-enabled = Send announcements at login
    .help = Turns on the message of the day and the welcome message.
key-modules-announcements-motd = Message of the day
    .help = Each user gets it once, on coming online.
key-modules-announcements-welcome = Welcome message
    .help = For users who come online for the first time.
