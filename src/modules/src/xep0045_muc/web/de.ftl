## Settings

key-modules-muc-enabled = Räume anbieten
    .help = Wenn aus, kann niemand die Räume der Domain nutzen.
    .words = group chat, conference
key-modules-muc-subdomain = Subdomain des Raumdienstes
    .help = Teil jeder Raumadresse, wie in `team@rooms.example.com`.
key-modules-muc-additional_services = Weitere Raumdienste
    .help = Ihre Subdomains, etwa `conference`.
    .words = group chat services
key-modules-muc-hidden_services = Verborgene Raumdienste
    .help = Subdomains, die Clients nicht genannt werden.
key-modules-muc-creation = Wer Räume anlegen darf
    .help = Raumadministratoren und die folgenden Konten und Gruppen dürfen es immer.
    .words = room creation permissions, create.anyone
    .anyone = Alle, auch von anderen Servern
    .local = Benutzer der Domain
    .nobody = Nur Administratoren
key-modules-muc-creators = Konten, die immer Räume anlegen dürfen
    .help = In anderen Räumen erhalten sie keine Rechte.
    .words = create.jid
key-modules-muc-creator_groups = Gruppen, die immer Räume anlegen dürfen
    .help = In anderen Räumen erhalten ihre Mitglieder keine Rechte.
    .words = create.jid
key-modules-muc-administrators = Raumadministratoren
    .help = Sie haben in jedem Raum Besitzerrechte und sehen verborgene Räume.
    .words = group chat administrators, sysadmins
key-modules-muc-limits-rooms_per_account = Räume pro Benutzer
    .help = Höchstzahl bestehender Räume, die ein Benutzer angelegt hat. 0 bedeutet unbegrenzt.
key-modules-muc-limits-messages_per_minute = Nachrichten pro Benutzer und Minute
    .help = In einem Raum. Je 4 KiB zählen einmal mehr. 0 bedeutet unbegrenzt.
key-modules-muc-limits-presences_per_minute = Statuswechsel pro Benutzer und Minute
    .help = In einem Raum, samt Beitritten und neuen Spitznamen. 0 bedeutet unbegrenzt.
key-modules-muc-limits-requests_per_minute = Anfragen pro Benutzer und Minute
    .help = Einladungen, Wortmeldungen und Registrierungen in einem Raum. 0 bedeutet unbegrenzt.
key-modules-muc-limits-occupant_list_max = Beim Beitritt gelistete Teilnehmer
    .help = Höchstens 8.000. In größeren Räumen erscheint, wer schreibt oder moderiert.
key-modules-muc-limits-room_messages_per_minute = Nachrichten pro Raum und Minute
    .help = Von allen Teilnehmern zusammen. 0 bedeutet unbegrenzt.
key-modules-muc-limits-room_presences_per_minute = Statuswechsel pro Raum und Minute
    .help = Von allen Teilnehmern zusammen. 0 bedeutet unbegrenzt.

## Pages and forms

room-subscribers = Abonnenten
    .note = { apps-mucsub.help }
    .empty = Niemand hat diesen Raum abonniert.
    .off = Dieser Raum erlaubt keine Abonnements.
    .member = { room-people.member }
    .name = { user-field-name }
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = Seit
user-subscriptions = Abonnierte Räume
    .empty = Der Benutzer hat keinen Raum abonniert.
    .add = Raum abonnieren
    .room = Raum
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = { room-subscribers.since }
room-subscribe = Abonnenten hinzufügen
    .change = Abonnement ändern
    .members-only = Ein Raum nur für Mitglieder nimmt nur seine Mitglieder auf.
room-subscribe-nick = { room-occupants.nick }
    .help = Standard ist der aktuelle oder reservierte, sonst der Benutzername.
room-subscribe-events = Ereignisse
    .help = Ohne Auswahl behält ein Abonnent die bisherigen Ereignisse oder erhält die ersten beiden.
    .messages = Nachrichten
    .subject = Thema
    .presence = Präsenz
    .participants = Betreten und Verlassen
    .affiliations = Berechtigungen
    .subscribers = { room-subscribers }
    .config = { room-tab.settings }
    .system = Systemereignisse
room-unsubscribe = Abonnement beenden
    .intro = Die Berechtigung des Benutzers im Raum bleibt.
room-remove-message = { archive-remove-message }
    .intro = Entfernt die Nachricht aus dem Raum und bittet die Clients, sie auszublenden. Die Anwesenden sehen den Grund.
group-rooms = { rooms }
    .title = { room-field-title }
    .empty = Fügen Sie die Gruppe einem Raum hinzu, um alle ihre Mitglieder zuzulassen.
    .room = { room-field-room }
    .affiliation = { room-field-affiliation }
    .add = Zu Raum hinzufügen
rooms = Räume
    .empty = Es gibt noch keine Räume.
    .title = Titel
    .room = Adresse
    .members_only = Zugang
    .occupants = Anwesende
    .created = Erstellt
    .all-services = Alle Dienste
room-badge =
    .members = Nur Mitglieder
    .open = Offen
    .announcements = Ankündigungen
    .password = Passwort
    .unlisted = Nicht gelistet
    .temporary = Temporär
    .main = Hauptdienst
room-tab =
    .overview = Übersicht
    .members = Mitglieder
    .bans = Sperren
    .settings = Einstellungen
    .history = Verlauf
    .subscribers = { room-subscribers }
room-role =
    .moderator = Moderator
    .participant = Teilnehmer
    .visitor = Besucher (kann nicht schreiben)
room-occupants = Jetzt im Raum
    .name = { user-field-name }
    .empty = Niemand ist im Raum.
    .nick = Spitzname
    .address = Benutzer
    .role = Rolle
    .affiliation = { room-field-affiliation }
room-people = Personen
    .name = { user-field-name }
    .note = Eine persönliche Berechtigung hat Vorrang vor denen der Gruppen.
    .empty = Fügen Sie Personen als Mitglieder, Admins oder Eigentümer hinzu.
    .member = Benutzer
    .affiliation = { room-field-affiliation }
    .nick = Reservierter Spitzname
room-groups = Gruppen
    .note = Benutzer haben die Berechtigung, solange sie in der Gruppe sind.
    .empty = Fügen Sie eine Gruppe hinzu, um alle ihre Mitglieder zuzulassen.
    .group = Gruppe
    .affiliation = { room-field-affiliation }
room-bans = Gesperrte Benutzer und Domains
    .name = { user-field-name }
    .note = Gesperrte Gruppen stehen unter „Mitglieder“.
    .empty = Kein Benutzer und keine Domain ist gesperrt.
    .member = Benutzer oder Domain
    .reason = { room-field-reason }
room-create = Raum erstellen
room-create-room = Name
    .help = Teil der Adresse, ohne Leerzeichen. Später nicht mehr änderbar.
room-update = Raum bearbeiten
    .deletion = Ist dies ausgeschaltet, löscht das Speichern einen leeren Raum samt Nachrichten sofort.
room-set-subject = Thema ändern
room-close = Raum löschen
    .intro = Alle Anwesenden werden entfernt und die Nachrichten gelöscht.
    .bulk = Löschen
room-clear-history = Verlauf löschen
    .intro = Löscht die Nachrichten des Raums vom Server. Kopien auf den Geräten der Benutzer bleiben.
room-kick = Hinauswerfen
    .intro = Die Person kann wieder beitreten. Eine Sperre verhindert das.
room-invite = Einladen
    .members-only = Nur Mitglieder können beitreten. Fügen Sie die Benutzer zuerst unter „Mitglieder“ hinzu.
    .sent = { $count } { $count ->
        [one] Einladung
       *[other] Einladungen
    } gesendet.
    .banned = Wegen einer Sperre nicht eingeladen: { $names }
room-invite-reason = Nachricht
room-set-affiliations = Personen hinzufügen
room-affiliation = Berechtigung ändern
room-group-affiliation = Gruppe hinzufügen
room-task =
    .ban = Benutzer sperren
    .ban-domain = Domain sperren
    .unban = Sperre aufheben
    .remove = Aus dem Raum entfernen
room-set-defaults = Vorgaben für neue Räume
    .intro = Sie gelten auch für Räume, die Benutzer in ihren Clients erstellen. Bestehende Räume ändern sich nicht.
room-section =
    .general = Allgemein
    .preset = Vorlage anwenden
    .preset-note = Sie wird beim Speichern angewendet. Was Sie unten ändern, hat Vorrang.
    .access = Zugang
    .posting = Schreiben
    .history = Verlauf und Privatsphäre
    .advanced = Weitere Optionen
menu-page-rooms = Räume
menu-page-room-services = Dienste und Vorgaben
user-rooms = { rooms }
    .empty = Diese Person ist in keinem Raum.
    .title = { room-field-title }
    .room = { room-field-room }
    .affiliation = { group-rooms.affiliation }
    .group = Über die Gruppe
    .nick = Anwesend als
    .subscribed = Abonniert

## Audit log

audited-room-create = { $actor } hat den Raum { $room } angelegt
audited-room-update = { $actor } hat die Einstellungen von { $room } geändert
audited-room-configure = { audited-room-update }
audited-room-set = { audited-room-update }
audited-room-set-subject = { $actor } hat das Thema von { $room } geändert
audited-room-close = { $actor } hat den Raum { $room } gelöscht
audited-room-invite = { $actor } hat { $users } zu { $room } eingeladen
audited-room-kick = { $actor } hat { $nick } aus { $room } entfernt
audited-room-affiliation = { $actor } hat die Rechte von { $member } in { $room } geändert
audited-room-set-affiliations = { $actor } hat die Rechte von { $users } in { $room } geändert
audited-room-group-affiliation = { $actor } hat die Rechte der Gruppe { $group } in { $room } geändert
audited-room-join-history = { audited-room-history }
audited-room-clear-history = { $actor } hat den Verlauf von { $room } gelöscht
audited-room-set-defaults = { $actor } hat die Vorgaben des Raumdienstes { $name } geändert
audited-room-remove-message = { $actor } hat eine Nachricht aus { $room } entfernt
audited-room-subscribe = { $actor } hat { $room } für { $member } abonniert
audited-room-unsubscribe = { $actor } hat das Abonnement von { $member } für { $room } beendet
audited-room-put-group = { $actor } hat die private Gruppe { $room } gespeichert
audited-room-add-member = { $actor } hat { $member } zu { $room } hinzugefügt
audited-room-remove-member = { $actor } hat { $member } aus { $room } entfernt

## Notices

affiliation-from-group = { $user } hat diese Berechtigung durch eine Gruppe. Ändern Sie die Gruppe, oder vergeben Sie eine andere Berechtigung.
affiliation-kept = Die Berechtigung einer Gruppe gilt weiter: { $groups }.
affiliation-of-domain = Eine Domain kann gesperrt werden, aber nicht Mitglied, Administrator oder Eigentümer sein.
affiliation-set =
    { $affiliation ->
        [outcast] Die Sperre wurde gespeichert.
       *[other] Die Berechtigungen wurden gespeichert.
    }
affiliation-unknown = „{ $name }“ ist keine Berechtigung.
affiliations-set = { affiliation-set }
group-affiliation-set = { affiliation-set }
room-not-private = { $room } existiert und ist offen oder hat einen Besitzer, der nicht unter den Mitgliedern ist.
room-member-added = { $member } ist Mitglied von { $room }.
room-member-removed = { $member } ist kein Mitglied von { $room }.
room-member-banned = { $account } ist aus { $room } verbannt.
room-nick-taken = Ein anderer Benutzer von { $room } hat diesen Spitznamen.
occupant-kicked = "{ $nick }" wurde hinausgeworfen.
occupant-not-found = "{ $nick }" ist nicht im Raum.
room-ban-exemptions = Mitglieder mit persönlicher Berechtigung sind ausgenommen ({ $count }), darunter { $names }.
room-configuration-not-found = Es gibt keine Konfiguration von { $room }.
room-configured = { $room } wurde konfiguriert.
room-created = { $room } wurde erstellt.
room-defaults-saved = Die Vorgaben von { $service } wurden gespeichert.
room-destroyed = { $room } wurde gelöscht.
room-destroyed-empty = { $room } war leer und wurde daher gelöscht.
room-event-unknown = „{ $name }“ ist kein Ereignis. Möglich sind { $known }.
room-exists = { $room } gibt es bereits.
room-gone = Der Raum wurde gelöscht, weil er leer und nicht dauerhaft ist.
room-groups-full = Ein Raum kann { $count } Gruppen haben.
room-history-cleared = Der Verlauf von { $room } wurde gelöscht.
room-messages-expire =
    { $count ->
        [one] Nachrichten, die älter als 1 Tag sind, werden gelöscht.
       *[other] Nachrichten, die älter als { $count } Tage sind, werden gelöscht.
    }
room-not-persistent = Ein neuer Raum ist leer und muss daher dauerhaft sein.
room-password-hidden = Nur vesta ctl kann das Passwort eines Raums lesen.
room-password-missing = Ein passwortgeschützter Raum braucht ein Passwort.
room-reason-too-long = Der Grund ist länger als { $count } Bytes.
room-saved = { $room } wurde gespeichert.
room-setting-invalid = Der Wert von { $setting } ist ungültig.
room-setting-needs-upgrade = Diese Einstellung ist möglich, sobald alle Router aktualisiert sind.
room-setting-not-single = { $name } braucht genau einen Wert.
room-subject-saved = Das Thema wurde gespeichert.
room-subscribed = { $account } hat { $room } jetzt als "{ $nick }" abonniert.
room-subscriptions-disabled = Raum-Abonnements sind für diese Domain ausgeschaltet. Setzen Sie modules.mucsub.enabled = true.
room-text-too-long =
    { $field ->
        [title] Der Titel ist zu lang.
        [description] Die Beschreibung ist zu lang.
       *[other] Der Text ist zu lang.
    }
room-title-replaced = Die Einstellung roomname hat den Titel ersetzt.
room-unsubscribed = { $account } hat { $room } nicht mehr abonniert.
subscriber-foreign = Ihre Rolle gilt nur für { $domain }. Laden Sie Benutzer anderer Domains stattdessen ein.
