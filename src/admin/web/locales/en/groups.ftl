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
group-rooms = { rooms }
    .title = { room-field-title }
    .empty = Add the group to a room to admit all its members at once.
    .room = { room-field-room }
    .affiliation = { room-field-affiliation }
    .add = Add to room

## Forms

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
group-field-properties = Properties
    .help = Notes for administrators and scripts. They have no effect.
group-field-name = Name
group-field-description = Description
group-field-accounts = Users
group-field-label = Name in contact lists
    .help = Leave it empty to use the group's name.
group-field-shared_with = Who has the group in their contact list
    .help = These users see the group's members as contacts, and whether they are online.
    .nobody = Nobody
    .members = Only its members
    .groups = Its members and other groups
    .everybody = All users of the domain
group-field-viewer_groups = Other groups

## Messages and errors

group-created = Created the group { $name }.
    .matches = Created the group { $name }.
group-saved = Saved the group { $name }.
    .matches = Saved the group { $name }.
group-deleted = Deleted the group { $name }.
    .matches = Deleted the group { $name }.
group-added = Added { $count } { $count ->
        [one] member
       *[other] members
    } to "{ $name }".
    .matches = Added { $count } to "{ $name }".
group-removed = Removed { $count } { $count ->
        [one] member
       *[other] members
    } from "{ $name }".
    .matches = Removed { $count } from "{ $name }".
group-properties-saved = Saved the properties of "{ $name }".
    .matches = Saved the properties of "{ $name }".
group-error-missing = There is no group { $name }.
    .matches = there is no group { $name }
    .field = groups group name
group-error-viewer = { group-error-missing }
    .matches = there is no group { $name } to share with
    .field = viewer_groups
group-error-no-viewers = Choose at least one group.
    .matches = sharing with groups needs at least one viewer group
    .field = viewer_groups
group-error-unused-viewers = Remove these groups, or choose "{ group-field-shared_with.groups }".
    .matches = viewer groups apply only if { $condition }
    .field = viewer_groups
group-error-exists = The group exists already.
    .matches = the group exists already
    .field = name
group-error-name = A name must have 1 to 255 bytes, and no space at its start or end.
    .matches = a group name must be 1 to 255 bytes, { $rule }
    .field = name label
group-error-account = { $name } is not an account of { $domain }.
    .matches = not-acceptable: { $name } is not an account of { $domain }
    .field = accounts
group-error-address = { $name } is not an account.
    .matches = { $name } is not an account
    .field = accounts
group-error-full = Such a group can have { $count } members.
    .matches = { $kind } can have { $count } members (modules.groups.members_max)
    .field = accounts
group-error-directory = { group-directory.note }
    .matches = the directory decides the members of { $name }; change them there
    .field = name
