## Settings

key-modules-last_activity-enabled = Show when users were last online
    .help = Their contacts can ask for it.
key-modules-last_activity-status_bytes_max = Length of the last status
    .help = Longer status texts are cut.
