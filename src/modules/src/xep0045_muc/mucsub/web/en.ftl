## Settings

key-modules-mucsub-enabled = Allow room subscriptions
    .help = { apps-mucsub.help }
key-modules-mucsub-subscribers_per_room = Subscribers per room
    .help = One remote domain may have half of them. 0 means no limit.
key-modules-mucsub-subscriptions_per_account = Room subscriptions per user
    .help = At each room service. Moderators can use only half of them. 0 means no limit.
key-modules-mucsub-subscribe_others = Users whom a moderator can subscribe
    .help = They get the room's messages without being asked.
    .local = Contacts and users of this domain
    .contacts = Contacts
    .nobody = Nobody
key-modules-mucsub-offline_messages_max = Missed messages per room
    .help = A subscriber gets at most this many at login. 0 sends none.
key-modules-mucsub-in_user_archive = Show subscribed rooms in the user's archive
    .help = Each message is still stored only once.
