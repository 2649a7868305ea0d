## Settings

key-modules-inbox-enabled = Für jeden Benutzer einen Posteingang führen
    .help = Er umfasst die Nachrichten, die von da an archiviert werden.
key-modules-inbox-conversations_max = Unterhaltungen pro Posteingang
    .help = Eine weitere ersetzt die älteste, deren Nachrichten im Archiv bleiben.
key-modules-inbox-strangers_max = Unbeantwortete Fremde pro Posteingang
    .help = Sie zählen getrennt und verdrängen so keine andere Unterhaltung.

## Pages and forms

inbox-list = { apps-inbox }
    .show = Unterhaltungen anzeigen
    .empty = Der Posteingang ist leer.
    .all = Alle Unterhaltungen
    .only-unread = Nur ungelesene
    .jid = Chat
    .body = Letzte Nachricht
    .time = { audit.time }
    .unread = Ungelesen
    .muted = Stumm
inbox-field-jid = { inbox-list.jid }
inbox-field-unread_only = { inbox-list.only-unread }
inbox-mark-read = Als gelesen markieren
    .intro = Setzt die Zahl der ungelesenen Nachrichten auf allen Geräten des Benutzers zurück.

## Audit log

audited-inbox-list = { $actor } hat den Posteingang von { $account } gelesen
audited-inbox-mark-read = { $actor } hat eine Unterhaltung von { $account } als gelesen markiert

## Notices

chat-not-found = Im Posteingang von { $account } gibt es keine Unterhaltung mit { $jid }.
inbox-disabled = Der Posteingang ist für { $domain } ausgeschaltet. Setzen Sie modules.inbox.enabled = true.
inbox-marked = Die Unterhaltung mit { $jid } wurde als gelesen markiert.
inbox-marked-partly = Die Unterhaltung mit { $jid } wurde bis zu dieser Nachricht als gelesen markiert.
inbox-unchanged = Nichts wurde geändert, weil keine ungelesene Nachricht diese ID hat.
