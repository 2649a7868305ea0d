### Machine-translated from English.

bookmarks = Lesezeichen
    .empty = Es gibt noch keine Lesezeichen. Ein Lesezeichen bringt einen Raum oder Link in die Clients der Benutzer.
    .name = Name
    .target = Raum oder Link
    .groups = Empfänger
    .users = { $count } Benutzer
    .nobody = Niemand
bookmark-create = Raum-Lesezeichen anlegen
    .link = Link anlegen
bookmark-update = Lesezeichen bearbeiten
bookmark-delete = Lesezeichen löschen
    .intro = Der Raum und die eigenen Lesezeichen der Benutzer bleiben.
    .bulk = Löschen
bookmark-field-target = Raum
    .link = Link
bookmark-field-autojoin = Automatisch beitreten
bookmark-field-everybody = Für alle Benutzer
bookmark-field-groups = Gruppen
bookmark-field-accounts = Benutzer
bookmark-field-label = Name in Clients
    .help = Leer lassen, um den Namen des Lesezeichens zu verwenden.
bookmark-field-rss = Newsfeed (RSS)
bookmark-field-nickname = Spitzname im Raum
    .none = Der Client wählt
    .full-name = Vollständiger Name
    .username = Benutzername

## Messages and errors
