### Machine-translated from English.

users = { menu-page-users }
    .empty = Diese Domain hat noch keine Benutzer.
    .account = Benutzername
    .name = { user-field-name }
    .email = { user-field-email }
    .online = Anwesenheit
    .status = Status
    .last_seen = Zuletzt gesehen
    .created = Erstellt
    .any-presence = Online und offline
    .any-status = Aktiv und gesperrt
user-state =
    .active = Aktiv
    .locked = Gesperrt
    .online = Online
    .offline = Offline
user-tab =
    .overview = Übersicht
    .logins = Anmeldungen
    .groups = Gruppen
    .sessions = Sitzungen
    .devices = Geräte
    .contacts = Kontakte
    .files = Dateien
    .data = Eigenschaften und Daten
    .trace = Mitschnitt
    .inbox = { apps-inbox }
    .rooms = { rooms }
user-show = Konto
    .no-role = Normaler Benutzer
    .domain-role = { $role } für { $domain }
    .server-role = { $role } für alle Domains
    .now = Jetzt
    .client = Letzter Client
    .offline-messages = Offline-Nachrichten

## Creation and profile

user-add = Benutzer erstellen
user-add-account = { users.account }
user-add-password = Passwort
user-update = Benutzer bearbeiten
user-field-vcard = vCard als XML
user-field-account = Benutzer
user-field-name = Vollständiger Name
user-field-email = E-Mail
user-field-nickname = Spitzname
user-field-phone = Telefon
user-field-organisation = Organisation
user-field-title = Position
user-field-locked = { user-state.locked }
    .help = Ein gesperrter Benutzer kann sich nicht anmelden.

## Password, lock and provider

user-passwd = Passwort festlegen
    .intro = Der Benutzer wird auf allen Geräten abgemeldet.
user-field-password = Neues Passwort
user-lock = Sperren
    .intro = Ein gesperrter Benutzer wird überall abgemeldet und kann sich nicht anmelden. Seine Daten bleiben erhalten.
user-lock-duration = Dauer
    .open = Bis zum Entsperren
    .until = bis
user-unlock = Entsperren
    .intro = Ein entsperrter Benutzer kann sich wieder anmelden.
user-set-provider = Anmeldeanbieter ändern
    .intro = Der gleichnamige Benutzer des neuen Anbieters übernimmt die Daten und die vergebene Rolle des Kontos. Das bisherige Passwort und alle Sitzungen enden.
    .no-other = Diese Domain hat keinen anderen Anbieter. Richten Sie einen unter „{ menu-section.access }“ ein.
user-field-provider = Anmeldeanbieter
    .internal = Passwort auf diesem Server
    .ldap = LDAP-Verzeichnis
    .oidc = { menu-page-oidc }
    .plugin = Plug-in
    .kerberos = Kerberos
    .jwt = { menu-page-jwt }

## Rename

user-rename = Umbenennen
    .intro = Der Benutzer behält Passwort, Kontakte, Räume und Nachrichten und muss sich mit dem neuen Namen anmelden.
user-field-new_name = { users.account }

## Export, deletion and erasure

user-export = Daten exportieren
    .intro = Ein ZIP-Archiv mit allem über den Benutzer, auch Nachrichten und Dateien. Der Export wird protokolliert.
    .submit = Herunterladen
user-remove = Löschen
    .intro = Ein Konto wird mit seinen Kontakten, Nachrichten und Dateien gelöscht. Andere Benutzer und Räume behalten ihre Kopien der Nachrichten.
user-erase = Alle personenbezogenen Daten löschen
    .intro = Löscht das Konto und zusätzlich seine Nachrichten in Räumen und fremden Archiven, seine Einträge in Kontaktlisten und seinen Namen im Audit-Protokoll.
    .submit = Löschen
user-field-keep_conversations = Andere behalten ihre Unterhaltungen
user-erased = Die Daten von { $account } wurden gelöscht.
user-erased-counts = Dateien: { $files }. Einträge in Kontaktlisten: { $entries }. Nachrichten bei anderen: { $messages }.
