affiliation-from-group = { $user } has this affiliation through a group. Change the group, or give the user another affiliation.
affiliation-kept = Removed. The permission of a group still applies: { $groups }.
affiliation-of-domain = A domain can be banned, but cannot be a member, admin or owner.
affiliation-set =
    { $affiliation ->
        [outcast] Saved the ban.
       *[other] Saved the permissions.
    }
affiliation-unknown = "{ $name }" is not an affiliation.
affiliations-set = { affiliation-set }
chat-message-removed = Removed the message.
chat-message-removed-here = Removed the message from this archive only.
form-setting-malformed = "{ $name }" is not in the form NAME=VALUE.
form-setting-repeated = { $name } is given twice: as a field, and in settings.
form-setting-unknown = There is no setting "{ $name }".
group-affiliation-set = { affiliation-set }
message-not-found = The message no longer exists.
occupant-kicked = Kicked "{ $nick }".
occupant-not-found = "{ $nick }" is not in the room.
removal-reason-missing = A removal needs a reason.
room-ban-exemptions = Members with a personal permission are exempt ({ $count }), including { $names }.
room-configuration-not-found = There is no configuration of { $room }.
room-configured = Configured { $room }.
room-created = Created { $room }.
room-defaults-saved = Saved the defaults of { $service }.
room-destroyed = Deleted { $room }.
room-destroyed-empty = { $room } was empty, so it has been deleted.
room-event-unknown = "{ $name }" is not an event; use one of { $known }.
room-exists = { $room } exists already.
room-gone = The room was destroyed, because it is empty and not persistent.
room-groups-full = A room can refer to { $count } groups.
room-history-cleared = Cleared the history of { $room }.
room-messages-expire =
    { $count ->
        [one] Messages older than 1 day will be deleted.
       *[other] Messages older than { $count } days will be deleted.
    }
room-not-created = There is no such room; create it first.
room-not-found = There is no room { $room }.
room-not-persistent = A new room is empty, so it must be persistent.
room-owner-required = A room needs an owner. Add another owner first.
room-password-hidden = Only vesta ctl can read a room's password.
room-password-missing = A password-protected room needs a password.
room-reason-too-long = The reason is longer than { $count } bytes.
room-saved = Saved { $room }.
room-service-not-found = There is no room service "{ $subdomain }".
room-setting-invalid = The value of { $setting } is invalid.
room-setting-needs-upgrade = This room setting is possible once all routers are upgraded.
room-setting-not-single = { $name } takes exactly one value.
room-subject-saved = Saved the subject.
room-subscribed = Subscribed { $account } to { $room } as "{ $nick }".
room-subscriptions-disabled = Room subscriptions are off for this domain; set modules.mucsub.enabled = true.
room-text-too-long =
    { $field ->
        [title] The title is too long.
        [description] The description is too long.
       *[other] The text is too long.
    }
room-title-replaced = The setting roomname has replaced the title.
room-unsubscribed = { $account } is no longer subscribed to { $room }.
subscriber-foreign = Your role is limited to { $domain }; invite users of other domains instead.
