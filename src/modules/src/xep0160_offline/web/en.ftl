## Settings

key-modules-offline-enabled = Store offline messages
    .help = Otherwise a message to an offline user is returned to its sender.
    .words = offline message policy, bounce, xmpp.offline.type
key-modules-offline-messages_max = Offline messages per user
    .help = Further messages are returned. Senders with few waiting messages can still add some, up to twice this number.
    .words = storage limit, xmpp.offline.quota
