## Settings

key-modules-carbons-enabled = Copy messages to all devices
    .help = Each device of a user sees the whole conversation.
