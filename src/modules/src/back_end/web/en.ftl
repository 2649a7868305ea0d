## Settings

key-modules-back_end-enabled = Send messages through the REST API
    .help = Administrators and back-end tokens can then write in a user's name.

## Pages and forms

message-send-as = Send as this user
    .intro = The recipient sees the user as the sender. The audit log names you.
    .sent = Sent the message. Its ID is:
room-send = Send message
room-send-from = Sender
    .help = If empty, the room itself is the sender.
room-messages = Show messages
    .audited = Reading the messages is recorded in the audit log.
    .empty = The archive has no messages of this room.
    .off = This room does not archive new messages.

## Audit log

audited-room-send = { $actor } sent a message to { $room }
audited-message-send-as = { $actor } sent a message as { $account } to { $to }
audited-message-list = { $actor } read the conversation of { $account } with { $jid }
audited-message-edit = { $actor } edited a message between { $account } and { $jid }
audited-message-delete = { $actor } deleted a message between { $account } and { $jid }
audited-room-messages = { $actor } read the messages of { $room }
audited-room-edit-message = { $actor } edited a message in { $room }
audited-room-delete-message = { $actor } deleted a message in { $room }

## Notices

back-end-disabled = Sending through the API is off at { $host }; set modules.back_end.enabled = true.
idempotency-key-invalid = An idempotency key must have 1 to { $count } bytes.
idempotency-key-reused = This idempotency key was used for a different message.
message-content-missing = A message needs a body or a payload.
custom-invalid = The data must be a JSON object or array, at most 32 levels deep and without the key `$notice`.
file-url-invalid = The URL must begin with https:// or http://, and have no spaces.
peer-not-user = { $jid } is not a user.
message-author-foreign = The message's author is not one of your users.
message-id-reused = The author's client has given a later message the same ID, so clients cannot find this one.
message-without-id = The message was sent without an ID, so clients cannot find it.
message-deleted = The message has been deleted.
message-too-old = Only the newest 10,000 messages or 16 MiB can be edited.
message-removed-silently = Removed the message, but told no client: { $rest }
message-copy-not-stored = The sender's copy could not be stored.
message-dropped = A rule or plug-in has dropped the message.
message-malformed = The message is not a valid stanza: { $cause }.
message-not-stanza = The message is not a valid stanza.
message-outcome-unknown = The message may have been sent; repeat the request with the same idempotency key. { $rest }
message-refused = { $to } has refused the message ({ $cause }).
message-refused-by-rule = A rule or plug-in has refused the message ({ $cause }).
message-too-large = The message has { $count } bytes, and limits.stanza is { $limit }.
nick-taken = Another user of { $to } has the nickname; choose one with nick ({ $cause }).
nick-without-sender = Nick needs from, because the room itself has no nickname.
payload-malformed = Payload must be well-formed XML elements, without comments or text between them.
payload-namespace-missing = Payload's <{ $name }/> needs a namespace of its own, such as xmlns='urn:example:app'.
payload-reserved = Payload must not contain <{ $name }/> of { $namespace }, which only the server adds.
recipient-blocked = { $from } has blocked { $to } ({ $cause }).
recipient-not-user = { $to } is not a user; for a room, use POST /rooms/{"{"}room{"}"}/messages.
recipient-unavailable = { $to } has blocked { $from }, or is offline and cannot store the message ({ $cause }).
recipient-unroutable = There is no route to { $domain }: it is not served here, and federation with it is off.
sender-locked = The account { $sender } is locked or disabled.
sender-refused = { $from } cannot send this message ({ $cause }).
sender-without-voice = { $from } has no voice in { $to } ({ $cause }).
