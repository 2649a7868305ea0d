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

## Messages and errors
