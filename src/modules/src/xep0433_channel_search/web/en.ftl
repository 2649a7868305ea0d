## Settings

key-modules-channel_search-enabled = Allow searching for rooms
    .help = Clients can search the public rooms.
