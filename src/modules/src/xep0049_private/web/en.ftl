## Settings

key-modules-private-enabled = Offer private data storage
    .help = Clients keep their preferences on the server.
    .words = xmpp.privateStorageEnabled
key-modules-private-bytes_max = Private data per user
    .help = Anything beyond this limit is refused.
key-modules-private-elements_max = Private entries per user
    .help = Anything beyond this limit is refused.
