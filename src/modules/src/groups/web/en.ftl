## Settings

key-modules-groups-enabled = Use groups
    .help = While this is off, groups appear in no contact list and give no rights in rooms.
    .words = shared roster
key-modules-groups-members_max = Members of a shared group
    .help = The most members that contact lists show.

## Pages and forms

bookmarks = Bookmarks
    .empty = There are no bookmarks yet. A bookmark puts a room or a link into users' clients.
    .name = Name
    .target = Room or link
    .groups = Recipients
    .users = { $count } { $count ->
        [one] user
       *[other] users
    }
    .nobody = Nobody
bookmark-create = Add room bookmark
    .link = Add link
bookmark-update = Edit bookmark
bookmark-delete = Delete bookmark
    .intro = The room and the users' own bookmarks stay.
    .bulk = Delete
bookmark-field-target = Room
    .link = Link
bookmark-field-autojoin = Join automatically
bookmark-field-everybody = For all users
bookmark-field-groups = Groups
bookmark-field-accounts = Users
bookmark-field-label = Name in clients
    .help = Leave it empty to use the bookmark's name.
bookmark-field-rss = News feed (RSS)
bookmark-field-nickname = Nickname in the room
    .none = The client chooses
    .full-name = Full name
    .username = User name
groups = Groups
    .empty = There are no groups yet. A group fills contact lists and gives access to rooms.
    .name = Group
    .description = { group-field-description }
    .shared_with = Shown to
    .member_count = { group-members }
group-directory = From the directory
    .note = The LDAP directory decides this group's members. Change them there.
group-tab =
    .members = { group-members }
    .sharing = Sharing
    .rooms = { rooms }
    .bookmarks = { bookmarks }
    .properties = { group-field-properties }
group-members = Members
    .empty = The group has no members yet.
    .name = Name
    .account = Address
group-create = Create group
group-update = Edit group
group-add = Add members
    .bulk = Add to group
group-remove = Remove from group
group-delete = Delete group
    .intro = The members lose the group's contacts and bookmarks, and its permissions and bans in rooms. Their accounts stay.
    .bulk = Delete
group-delegate = Delegate
    .intro = User managers can then change the members, and so give anyone the group's present and future rights.
group-undelegate = End delegation
    .intro = If rooms, settings or rules give the group rights, user managers can no longer change its members.
group-delegated = Delegated
group-set-properties = Edit properties
group-rename = Rename
    .intro = The group keeps its members, sharing, rooms and bookmarks.
group-rename-new_name = New name
menu-page-groups = Groups
menu-page-bookmarks = Bookmarks
user-groups = { user-tab.groups }
    .empty = This user is in no group.
    .name = Group
    .add = Add to group
    .remove = Remove from group

## Audit log

audited-group-create = { $actor } created the group { $name }
audited-group-update = { $actor } edited the group { $name }
audited-group-delegate = { audited-group-update }
audited-group-undelegate = { audited-group-update }
audited-group-configure = { audited-group-update }
audited-group-set-properties = { audited-group-update }
audited-group-add = { $actor } added { $accounts } to the group { $name }
audited-group-remove = { $actor } removed { $accounts } from the group { $name }
audited-group-delete = { $actor } deleted the group { $name }
audited-bookmark-create = { $actor } created the bookmark { $name }
audited-bookmark-update = { $actor } edited the bookmark { $name }
audited-bookmark-set = { audited-bookmark-update }
audited-bookmark-delete = { $actor } deleted the bookmark { $name }
audited-group-rename = { $actor } renamed the group { $name } to { $new_name }

## Notices

bookmark-created = Created the bookmark "{ $name }".
bookmark-deleted = Deleted the bookmark "{ $name }".
bookmark-domain-too-long = The domain { $domain } is too long to have bookmarks.
bookmark-exists = The bookmark exists already.
bookmark-list-full = A domain's shared bookmarks can take at most 512 KiB.
bookmark-name-invalid = { group-name-invalid }
bookmark-needs-room = Joining and a nickname apply only to a room.
bookmark-needs-url = Only a URL can be an RSS feed.
bookmark-not-found = There is no bookmark "{ $name }".
bookmark-saved = Saved the bookmark "{ $name }".
bookmark-target-invalid = Enter a room, or a whole link such as https://example.com.
bookmark-unused = Nobody gets it until you choose recipients.
bookmark-url-invalid = A link can have 2048 bytes, and must not hold a script or data.
group-created = Created the group "{ $name }".
group-renamed = Renamed the group to "{ $name }".
group-has-all-accounts = The group "{ $name }" always contains every account.
group-members-pending = The members of "{ $name }" are still being listed. Try again shortly.
group-has-outsiders = First remove the members on other domains, such as { $account }.
group-deleted = Deleted the group "{ $name }".
group-domain-too-long = The domain { $domain } is too long to have groups.
group-exists = The group exists already.
group-full = Such a group can have { $count } members.
group-member-invalid = "{ $name }" is not an account.
group-member-unknown = { $name } is not an account of { $domain }.
group-members-added = Added { $count } { $count ->
        [one] member
       *[other] members
    } to "{ $name }".
group-members-removed = Removed { $count } { $count ->
        [one] member
       *[other] members
    } from "{ $name }".
group-name-invalid = A name must have 1 to 255 bytes, and no space at its start or end.
group-properties-saved = Saved the properties of "{ $name }".
group-protected = The group "{ $name }" carries rights that only a higher role can change. An administrator can delegate it.
group-revealed = Its members now see each other.
group-saved = Saved the group "{ $name }".
group-sharing-ambiguous = Hidden and shared_with contradict each other; give only shared_with.
group-change-pending = The change is saved, but a router does not answer. It is told again every few seconds.
groups-need-upgrade = This use of groups is possible once all routers are upgraded.
group-sharing-needs-upgrade = This sharing is possible once all routers are upgraded.
group-sharing-saved = Saved the sharing of "{ $name }".
group-viewer-not-found = { group-not-found }
group-viewers-required = Choose at least one group.
group-viewers-unused = Remove these groups, or choose "{ group-field-shared_with.groups }".
