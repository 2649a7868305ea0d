## Settings

key-modules-muc-enabled = Offer rooms
    .help = While this is off, nobody can use the domain's rooms.
    .words = group chat, conference
key-modules-muc-subdomain = Subdomain of the room service
    .help = Part of each room's address, as in `team@rooms.example.com`.
key-modules-muc-additional_services = Additional room services
    .help = Their subdomains, such as `conference`.
    .words = group chat services
key-modules-muc-hidden_services = Hidden room services
    .help = The subdomains that clients are not told about.
key-modules-muc-creation = Who can create rooms
    .help = Room administrators and the accounts and groups below always can.
    .words = room creation permissions, create.anyone
    .anyone = Anyone, also from other servers
    .local = Users of the domain
    .nobody = Only administrators
key-modules-muc-creators = Accounts that can always create rooms
    .help = They get no rights in other rooms.
    .words = create.jid
key-modules-muc-creator_groups = Groups that can always create rooms
    .help = Their members get no rights in other rooms.
    .words = create.jid
key-modules-muc-administrators = Room administrators
    .help = They have an owner's rights in every room, and see hidden rooms.
    .words = group chat administrators, sysadmins
key-modules-muc-limits-rooms_per_account = Rooms per user
    .help = The most existing rooms that a user has created. 0 means no limit.
key-modules-muc-limits-messages_per_minute = Messages per user and minute
    .help = In one room. Each 4 KiB counts once more. 0 means no limit.
key-modules-muc-limits-presences_per_minute = Status changes per user and minute
    .help = In one room, including joins and new nicknames. 0 means no limit.
key-modules-muc-limits-requests_per_minute = Requests per user and minute
    .help = Invitations, voice requests and registrations in one room. 0 means no limit.
key-modules-muc-limits-occupant_list_max = Occupants listed on joining
    .help = At most 8,000. In a larger room, people appear when they speak or moderate.
key-modules-muc-limits-room_messages_per_minute = Messages per room and minute
    .help = From all occupants together. 0 means no limit.
key-modules-muc-limits-room_presences_per_minute = Status changes per room and minute
    .help = From all occupants together. 0 means no limit.

## Pages and forms

room-subscribers = Subscribers
    .note = { apps-mucsub.help }
    .empty = Nobody is subscribed to this room.
    .off = This room does not allow subscriptions.
    .member = { room-people.member }
    .name = { user-field-name }
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = Since
user-subscriptions = Subscribed rooms
    .empty = The user is subscribed to no room.
    .add = Subscribe to a room
    .room = Room
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = { room-subscribers.since }
room-subscribe = Add subscriber
    .change = Change subscription
    .members-only = A members-only room takes only its members.
room-subscribe-nick = { room-occupants.nick }
    .help = By default the current or reserved one, or else the user name.
room-subscribe-events = Events
    .help = Without a choice, a subscriber keeps the current events, or gets the first two.
    .messages = Messages
    .subject = Subject
    .presence = Presence
    .participants = Joins and departures
    .affiliations = Permissions
    .subscribers = { room-subscribers }
    .config = { room-tab.settings }
    .system = System events
room-unsubscribe = Unsubscribe
    .intro = The user's permission in the room stays.
room-remove-message = { archive-remove-message }
    .intro = Removes the message from the room, and asks the occupants’ clients to hide it. They see the reason.
group-rooms = { rooms }
    .title = { room-field-title }
    .empty = Add the group to a room to admit all its members at once.
    .room = { room-field-room }
    .affiliation = { room-field-affiliation }
    .add = Add to room
rooms = Rooms
    .empty = There are no rooms yet.
    .title = Title
    .room = Address
    .members_only = Access
    .occupants = Occupants
    .created = Created
    .all-services = All services
room-badge =
    .members = Members only
    .open = Open
    .announcements = Announcements
    .password = Password
    .unlisted = Unlisted
    .temporary = Temporary
    .main = Main service
room-tab =
    .overview = Overview
    .members = Members
    .bans = Bans
    .settings = Settings
    .history = History
    .subscribers = { room-subscribers }
room-role =
    .moderator = Moderator
    .participant = Participant
    .visitor = Visitor (cannot post)
room-occupants = In the room now
    .name = { user-field-name }
    .empty = Nobody is in the room.
    .nick = Nickname
    .address = User
    .role = Role
    .affiliation = { room-field-affiliation }
room-people = People
    .name = { user-field-name }
    .note = A personal permission takes precedence over those of groups.
    .empty = Add people to make them members, admins or owners.
    .member = User
    .affiliation = { room-field-affiliation }
    .nick = Reserved nickname
room-groups = Groups
    .note = Users have the permission while they are in the group.
    .empty = Add a group to admit all its members at once.
    .group = Group
    .affiliation = { room-field-affiliation }
room-bans = Banned users and domains
    .name = { user-field-name }
    .note = Banned groups are listed under Members.
    .empty = No user or domain is banned.
    .member = User or domain
    .reason = { room-field-reason }
room-create = Create room
room-create-room = Name
    .help = Part of the address, without spaces. It cannot be changed later.
room-update = Edit room
    .deletion = With this turned off, saving deletes an empty room and its messages at once.
room-set-subject = Change subject
room-close = Delete room
    .intro = All occupants are removed, and the messages are deleted.
    .bulk = Delete
room-clear-history = Clear history
    .intro = Deletes the room's messages from the server. Copies on users' devices stay.
room-kick = Kick
    .intro = The occupant can join again. A ban prevents that.
room-invite = Invite
    .members-only = Only members can join this room. Add the users under Members first.
    .sent = Sent { $count } { $count ->
        [one] invitation
       *[other] invitations
    }.
    .banned = Not invited because of a ban: { $names }
room-invite-reason = Message
room-set-affiliations = Add people
room-affiliation = Change permission
room-group-affiliation = Add group
room-task =
    .ban = Ban user
    .ban-domain = Ban domain
    .unban = Lift ban
    .remove = Remove from room
room-set-defaults = Defaults for new rooms
    .intro = They also apply to rooms that users create in their clients. Existing rooms do not change.
room-section =
    .general = General
    .preset = Apply a preset
    .preset-note = It is applied when you save. Settings that you change below take precedence.
    .access = Access
    .posting = Posting
    .history = History and privacy
    .advanced = More options
menu-page-rooms = Rooms
menu-page-room-services = Services and defaults
user-rooms = { rooms }
    .empty = This user is in no room.
    .title = { room-field-title }
    .room = { room-field-room }
    .affiliation = { group-rooms.affiliation }
    .group = Through group
    .nick = Present as
    .subscribed = Subscribed

## Audit log

audited-room-create = { $actor } created the room { $room }
audited-room-update = { $actor } changed the settings of { $room }
audited-room-configure = { audited-room-update }
audited-room-set = { audited-room-update }
audited-room-set-subject = { $actor } changed the subject of { $room }
audited-room-close = { $actor } deleted the room { $room }
audited-room-invite = { $actor } invited { $users } to { $room }
audited-room-kick = { $actor } kicked { $nick } from { $room }
audited-room-affiliation = { $actor } changed the rights of { $member } in { $room }
audited-room-set-affiliations = { $actor } changed the rights of { $users } in { $room }
audited-room-group-affiliation = { $actor } changed the rights of the group { $group } in { $room }
audited-room-join-history = { audited-room-history }
audited-room-clear-history = { $actor } cleared the history of { $room }
audited-room-set-defaults = { $actor } changed the defaults of the room service { $name }
audited-room-remove-message = { $actor } removed a message from { $room }
audited-room-subscribe = { $actor } subscribed { $member } to { $room }
audited-room-unsubscribe = { $actor } unsubscribed { $member } from { $room }
audited-room-put-group = { $actor } saved the private group { $room }
audited-room-add-member = { $actor } added { $member } to { $room }
audited-room-remove-member = { $actor } removed { $member } from { $room }

## Notices

affiliation-from-group = { $user } has this affiliation through a group. Change the group, or give the user another affiliation.
affiliation-kept = The permission of a group still applies: { $groups }.
affiliation-of-domain = A domain can be banned, but cannot be a member, admin or owner.
affiliation-set =
    { $affiliation ->
        [outcast] Saved the ban.
       *[other] Saved the permissions.
    }
affiliation-unknown = "{ $name }" is not an affiliation.
affiliations-set = { affiliation-set }
group-affiliation-set = { affiliation-set }
room-not-private = { $room } exists, and is open or has an owner who is not among the members.
room-member-added = { $member } is a member of { $room }.
room-member-removed = { $member } is not a member of { $room }.
room-member-banned = { $account } is banned from { $room }.
room-nick-taken = Another user of { $room } has the nickname.
occupant-kicked = Kicked "{ $nick }".
occupant-not-found = "{ $nick }" is not in the room.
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
room-not-persistent = A new room is empty, so it must be persistent.
room-password-hidden = Only vesta ctl can read a room's password.
room-password-missing = A password-protected room needs a password.
room-reason-too-long = The reason is longer than { $count } bytes.
room-saved = Saved { $room }.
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
