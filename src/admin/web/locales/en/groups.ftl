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
