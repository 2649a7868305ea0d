## Settings

key-modules-groups-enabled = Gruppen verwenden
    .help = Wenn aus, erscheinen Gruppen in keiner Kontaktliste und geben keine Rechte in Räumen.
    .words = shared roster
key-modules-groups-members_max = Mitglieder einer geteilten Gruppe
    .help = Höchstzahl der Mitglieder, die Kontaktlisten zeigen.

## Pages and forms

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
groups = Gruppen
    .empty = Es gibt noch keine Gruppen. Eine Gruppe füllt Kontaktlisten und gibt Zugang zu Räumen.
    .name = Gruppe
    .description = { group-field-description }
    .shared_with = Sichtbar für
    .member_count = { group-members }
group-directory = Aus dem Verzeichnis
    .note = Das LDAP-Verzeichnis bestimmt die Mitglieder dieser Gruppe. Ändern Sie sie dort.
group-tab =
    .members = { group-members }
    .sharing = Freigabe
    .rooms = { rooms }
    .bookmarks = { bookmarks }
    .properties = { group-field-properties }
group-members = Mitglieder
    .empty = Die Gruppe hat noch keine Mitglieder.
    .name = Name
    .account = Adresse
group-create = Gruppe erstellen
group-update = Gruppe bearbeiten
group-add = Mitglieder hinzufügen
    .bulk = Zu Gruppe hinzufügen
group-remove = Aus der Gruppe entfernen
group-delete = Gruppe löschen
    .intro = Die Mitglieder verlieren die Kontakte und Lesezeichen der Gruppe sowie deren Berechtigungen und Sperren in Räumen. Die Konten bleiben.
    .bulk = Löschen
group-delegate = Delegieren
    .intro = Benutzerverwalter können dann die Mitglieder ändern und so jedem die jetzigen und künftigen Rechte der Gruppe geben.
group-undelegate = Delegierung beenden
    .intro = Wenn Räume, Einstellungen oder Regeln der Gruppe Rechte geben, können Benutzerverwalter ihre Mitglieder nicht mehr ändern.
group-delegated = Delegiert
group-set-properties = Eigenschaften bearbeiten
group-rename = Umbenennen
    .intro = Die Gruppe behält Mitglieder, Freigabe, Räume und Lesezeichen.
group-rename-new_name = Neuer Name
menu-page-groups = Gruppen
menu-page-bookmarks = Lesezeichen
user-groups = { user-tab.groups }
    .empty = Dieser Benutzer ist in keiner Gruppe.
    .name = Gruppe
    .add = Zu Gruppe hinzufügen
    .remove = Aus Gruppe entfernen

## Audit log

audited-group-create = { $actor } hat die Gruppe { $name } angelegt
audited-group-update = { $actor } hat die Gruppe { $name } bearbeitet
audited-group-delegate = { audited-group-update }
audited-group-undelegate = { audited-group-update }
audited-group-configure = { audited-group-update }
audited-group-set-properties = { audited-group-update }
audited-group-add = { $actor } hat { $accounts } zur Gruppe { $name } hinzugefügt
audited-group-remove = { $actor } hat { $accounts } aus der Gruppe { $name } entfernt
audited-group-delete = { $actor } hat die Gruppe { $name } gelöscht
audited-bookmark-create = { $actor } hat das Lesezeichen { $name } angelegt
audited-bookmark-update = { $actor } hat das Lesezeichen { $name } bearbeitet
audited-bookmark-set = { audited-bookmark-update }
audited-bookmark-delete = { $actor } hat das Lesezeichen { $name } gelöscht
audited-group-rename = { $actor } hat die Gruppe { $name } in { $new_name } umbenannt

## Notices

bookmark-created = Das Lesezeichen "{ $name }" wurde erstellt.
bookmark-deleted = Das Lesezeichen "{ $name }" wurde gelöscht.
bookmark-domain-too-long = Die Domain { $domain } ist zu lang für Lesezeichen.
bookmark-exists = Das Lesezeichen gibt es bereits.
bookmark-list-full = Die geteilten Lesezeichen einer Domain dürfen höchstens 512 KiB belegen.
bookmark-name-invalid = { group-name-invalid }
bookmark-needs-room = Beitritt und Spitzname gelten nur für einen Raum.
bookmark-needs-url = Nur ein Link kann ein RSS-Feed sein.
bookmark-not-found = Es gibt kein Lesezeichen "{ $name }".
bookmark-saved = Das Lesezeichen "{ $name }" wurde gespeichert.
bookmark-target-invalid = Geben Sie einen Raum oder einen vollständigen Link wie https://example.com ein.
bookmark-unused = Niemand erhält es, bis Sie Empfänger wählen.
bookmark-url-invalid = Ein Link darf 2048 Bytes haben und weder Skript noch Daten enthalten.
group-created = Die Gruppe "{ $name }" wurde erstellt.
group-renamed = Die Gruppe heißt jetzt „{ $name }“.
group-has-all-accounts = Die Gruppe „{ $name }“ enthält immer jedes Konto.
group-members-pending = Die Mitglieder von „{ $name }“ werden noch erfasst. Versuchen Sie es gleich noch einmal.
group-has-outsiders = Entfernen Sie zuerst die Mitglieder anderer Domains, etwa { $account }.
group-deleted = Die Gruppe "{ $name }" wurde gelöscht.
group-domain-too-long = Die Domain { $domain } ist zu lang für Gruppen.
group-exists = Die Gruppe gibt es bereits.
group-full = Eine solche Gruppe kann { $count } Mitglieder haben.
group-member-invalid = "{ $name }" ist kein Konto.
group-member-unknown = { $name } ist kein Konto von { $domain }.
group-members-added = { $count } { $count ->
        [one] Mitglied
       *[other] Mitglieder
    } zu „{ $name }“ hinzugefügt.
group-members-removed = { $count } { $count ->
        [one] Mitglied
       *[other] Mitglieder
    } aus „{ $name }“ entfernt.
group-name-invalid = Ein Name muss 1 bis 255 Bytes haben, ohne Leerzeichen am Anfang oder Ende.
group-properties-saved = Die Eigenschaften von „{ $name }“ wurden gespeichert.
group-protected = Die Gruppe "{ $name }" hat Rechte, die nur eine höhere Rolle ändern kann. Ein Administrator kann sie delegieren.
group-revealed = Die Mitglieder sehen sich jetzt gegenseitig.
group-saved = Die Gruppe "{ $name }" wurde gespeichert.
group-sharing-ambiguous = Die Felder hidden und shared_with widersprechen sich. Geben Sie nur shared_with an.
group-change-pending = Die Änderung ist gespeichert, aber ein Router antwortet nicht. Sie wird ihm alle paar Sekunden erneut gesendet.
groups-need-upgrade = Diese Verwendung von Gruppen ist möglich, sobald alle Router aktualisiert sind.
group-sharing-needs-upgrade = Diese Freigabe ist möglich, sobald alle Router aktualisiert sind.
group-sharing-saved = Die Freigabe von „{ $name }“ wurde gespeichert.
group-viewer-not-found = { group-not-found }
group-viewers-required = Wählen Sie mindestens eine Gruppe.
group-viewers-unused = Entfernen Sie diese Gruppen, oder wählen Sie „{ group-field-shared_with.groups }“.
