## Settings

key-modules-inbox-enabled = Keep an inbox for each user
    .help = It covers the messages that are archived from then on.
key-modules-inbox-conversations_max = Conversations per inbox
    .help = A further one replaces the oldest, whose messages stay in the archive.
key-modules-inbox-strangers_max = Unanswered strangers per inbox
    .help = They count separately, so that they displace no other conversation.

## Pages and forms

inbox-list = { apps-inbox }
    .show = Show conversations
    .empty = The inbox is empty.
    .all = All conversations
    .only-unread = Only unread
    .jid = Chat
    .body = Last message
    .time = { audit.time }
    .unread = Unread
    .muted = Muted
inbox-field-jid = { inbox-list.jid }
inbox-field-unread_only = { inbox-list.only-unread }
inbox-mark-read = Mark as read
    .intro = Clears the unread count on all of the user's devices.

## Audit log

audited-inbox-list = { $actor } read the inbox of { $account }
audited-inbox-mark-read = { $actor } marked a conversation of { $account } as read

## Notices

chat-not-found = There is no conversation with { $jid } in the inbox of { $account }.
inbox-disabled = The inbox is disabled at { $domain }; set modules.inbox.enabled = true.
inbox-marked = Marked the conversation with { $jid } as read.
inbox-marked-partly = Marked the conversation with { $jid } as read up to that message.
inbox-unchanged = Nothing has changed, because no unread message has that id.
