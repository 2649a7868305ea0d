## Settings

key-modules-broadcast-enabled = Broadcasts to groups
    .help = A message to `GROUP@broadcast.DOMAIN` reaches every member.
key-modules-broadcast-senders = Users who can broadcast
    .help = They can write to any group, and at `all@broadcast.DOMAIN` to everybody who is online.
key-modules-broadcast-members = Members can write to their groups
    .help = This includes hidden groups, and those that contain every account.
