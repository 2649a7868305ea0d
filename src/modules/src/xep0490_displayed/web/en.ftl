## Settings

key-modules-displayed-enabled = Synchronise the read state
    .help = A message that was read on one device counts as read on the others.
key-modules-displayed-announce_server_assist = Announce server assist for the read state
    .help = Gajim 2.1 crashes if this is on.
