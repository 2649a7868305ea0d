affiliation-from-group = { $user } has this affiliation through a group. Change the group, or give the user another affiliation.
affiliation-of-domain = A domain can be banned, but cannot be a member, admin or owner.
room-groups-full = A room can refer to { $count } groups.
room-owner-required = A room needs an owner. Add another owner first.
room-password-missing = A password-protected room needs a password.
room-reason-too-long = The reason is longer than { $count } bytes.
room-setting-invalid = The value of { $setting } is invalid.
room-setting-needs-upgrade = This room setting is possible once all routers are upgraded.
room-text-too-long =
    { $field ->
        [title] The title is too long.
        [description] The description is too long.
       *[other] The text is too long.
    }
