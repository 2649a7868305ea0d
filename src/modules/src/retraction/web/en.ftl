## Pages and forms

archive-remove-message = Remove message
    .intro = Removes the message from the archives of both participants. Copies on their devices stay.

## Audit log

audited-archive-remove-message = { $actor } removed a message from the archive of { $account }

## Notices

account-messages-kept = This domain keeps all messages. An account that has any can only be locked, or erased by an administrator.
chat-message-removed = Removed the message.
chat-message-removed-here = Removed the message from this archive only.
message-not-found = The message no longer exists.
removal-reason-missing = A removal needs a reason.
