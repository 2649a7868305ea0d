## Settings

key-modules-channel_search-enabled = Raumsuche erlauben
    .help = Clients können die öffentlichen Räume durchsuchen.
