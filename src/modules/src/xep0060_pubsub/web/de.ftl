## Settings

key-modules-pubsub-enabled = Pubsub-Dienst anbieten
    .help = Anwendungen veröffentlichen Einträge in Knoten, und Abonnenten erhalten sie.
    .words = xmpp.pubsub.enabled
key-modules-pubsub-subdomain = Subdomain des Pubsub-Dienstes
    .help = Wie in `pubsub.example.com`.
key-modules-pubsub-creation = Wer Knoten anlegen darf
    .help = Pubsub-Administratoren dürfen es immer.
    .anyone = Alle, auch von anderen Servern
    .local = Benutzer der Domain
    .nobody = Nur Administratoren
key-modules-pubsub-administrators = Pubsub-Administratoren
    .help = Sie besitzen jeden Knoten.
key-modules-pubsub-nodes_max = Knoten im Dienst
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-modules-pubsub-subscriptions_per_account = Abonnements pro Benutzer
    .help = Auch Zugehörigkeiten zählen zu dieser Grenze.
key-modules-pubsub-limits-nodes_per_account = Knoten pro Benutzer
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-modules-pubsub-limits-items_max = Einträge pro Knoten
    .help = So viele kann ein Knoten höchstens aufbewahren.
key-modules-pubsub-limits-item_bytes_max = Maximale Größe eines Eintrags
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-modules-pubsub-limits-bytes_max = Speicher pro Knoten
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-modules-pubsub-limits-subscribers_max = Abonnenten pro Knoten
    .help = Auch Zugehörigkeiten zählen zu dieser Grenze.

## Pages and forms

pubsub-nodes = { menu-page-nodes }
    .node = { pubsub-field-node }
    .title = { pubsub-field-title }
    .empty = Es gibt keine Knoten. Ein Knoten sendet veröffentlichte Einträge an seine Abonnenten.
pubsub-tab =
    .affiliations = { pubsub-affiliations }
    .subscriptions = { pubsub-subscriptions }
    .items = Einträge
    .settings = { menu-page-settings }
pubsub-affiliations = Berechtigungen
    .name = { user-field-name }
    .member = { pubsub-field-member }
    .affiliation = { pubsub-field-affiliation }
    .empty = Noch niemand hat eine Berechtigung.
pubsub-subscriptions = Abonnenten
    .name = { user-field-name }
    .subscriber = { pubsub-field-member }
    .state = { extension-state }
    .subscribed = Abonniert
    .pending = Wartet auf Freigabe
    .empty = Es gibt keine Abonnenten. Benutzer abonnieren in ihren Clients.
pubsub-items = Die letzten 50 Einträge
    .id = ID
    .payload = Inhalt
    .empty = Der Knoten hat keine Einträge.
    .show = Einträge anzeigen
    .audited = Das Lesen der Einträge wird protokolliert.
pubsub-create = Knoten anlegen
pubsub-update = Knoten bearbeiten
    .notifications = Benachrichtigungen
    .limit = Eine Zahl, oder `max` für das Limit des Servers.
pubsub-configure = XSLT-Stylesheets
pubsub-affiliation = Berechtigung festlegen
pubsub-purge = Alle Einträge löschen
pubsub-delete = Knoten löschen
    .intro = Seine Einträge und Abonnements werden ebenfalls gelöscht.
pubsub-field-node = Name
pubsub-field-title = Titel
pubsub-field-description = Beschreibung
pubsub-field-member = Benutzer
pubsub-field-affiliation = Berechtigung
    .member = Lesen
    .publisher = Lesen und veröffentlichen
    .publish-only = Nur veröffentlichen
    .owner = Eigentümer
    .outcast = Gesperrt
    .none = Keine
pubsub-field-access_model = Wer lesen darf
    .open = Alle
    .authorize = Vom Eigentümer bestätigte Benutzer
    .whitelist = Berechtigte Benutzer
    .presence = Kontakte des Eigentümers
    .roster = Vom Eigentümer gewählte Kontaktgruppen
pubsub-field-publish_model = Wer veröffentlichen darf
    .publishers = { pubsub-field-access_model.whitelist }
    .subscribers = { pubsub-subscriptions }
    .open = { pubsub-field-access_model.open }
pubsub-field-subscribe = Abonnements erlauben
pubsub-field-persist_items = Einträge speichern
pubsub-field-max_items = Anzahl gespeicherter Einträge
pubsub-field-publish_node_full = Wenn der Knoten voll ist
    .discard-oldest = Ältesten Eintrag löschen
    .retract-oldest = Ältesten Eintrag löschen und benachrichtigen
    .reject = Neue Einträge ablehnen
pubsub-field-item_expire = Ablauf der Einträge
pubsub-field-deliver_notifications = Benachrichtigungen senden
pubsub-field-deliver_payloads = Inhalt mitsenden
pubsub-field-presence_based_delivery = Nur verbundene Abonnenten benachrichtigen
pubsub-field-notify_config = Geänderte Einstellungen melden
pubsub-field-notify_delete = Löschung des Knotens melden
pubsub-field-notify_retract = Entfernte Einträge melden
pubsub-field-notify_sub = Eigentümern Abonnements melden
pubsub-field-notification_type = Nachrichtentyp
    .headline = Schlagzeile, ohne Offline-Speicherung
    .normal = Normal
pubsub-field-send_last_published_item = Letzten Eintrag senden
    .never = { never }
    .on_sub = Beim Abonnieren
    .on_sub_and_presence = Beim Abonnieren und Anmelden
pubsub-field-max_payload_size = Größter Eintrag in Bytes
pubsub-field-payload_type = Inhaltstyp
pubsub-field-language = Sprache
pubsub-field-contact = Ansprechpartner
pubsub-field-itemreply = Antworten gehen an
    .owner = Den Eigentümer
    .publisher = Den Verfasser, der dann genannt wird
pubsub-field-body_xslt = URL für Nachrichtentexte
pubsub-field-dataform_xslt = URL für Datenformulare
pubsub-field-roster_groups_allowed = Kontaktgruppen
    .help = Eine pro Zeile, wie sie in der Kontaktliste eines Eigentümers heißen.
menu-page-nodes = Pubsub-Knoten

## Audit log

audited-pubsub-create = { $actor } hat den Knoten { $node } angelegt
audited-pubsub-update = { $actor } hat den Knoten { $node } bearbeitet
audited-pubsub-configure = { audited-pubsub-update }
audited-pubsub-set = { audited-pubsub-update }
audited-pubsub-affiliation = { $actor } hat die Rechte von { $member } am Knoten { $node } geändert
audited-pubsub-items = { $actor } hat die Einträge des Knotens { $node } gelesen
audited-pubsub-purge = { $actor } hat die Einträge des Knotens { $node } gelöscht
audited-pubsub-delete = { $actor } hat den Knoten { $node } gelöscht

## Notices

pubsub-affiliation-saved = { $affiliation ->
        [outcast] Die Sperre wurde gespeichert.
       *[other] Die Berechtigungen wurden gespeichert.
    }
pubsub-node-created = Der Knoten "{ $node }" wurde angelegt.
pubsub-node-deleted = Der Knoten "{ $node }" wurde gelöscht.
pubsub-node-exists = Das steht im Konflikt mit einem vorhandenen Eintrag. Der Name ist vielleicht vergeben.
pubsub-node-not-found = Es gibt keinen Knoten "{ $node }".
pubsub-node-purged = Die Einträge von "{ $node }" wurden gelöscht.
pubsub-node-saved = Der Knoten "{ $node }" wurde gespeichert.
pubsub-node-unnamed = Der Knoten braucht einen Namen.
pubsub-option-invalid = { $name ->
        [max_items] Geben Sie eine ganze Zahl über 0 oder `max` ein.
        [max_payload_size] Geben Sie eine ganze Zahl über 0 oder `max` ein.
       *[other] pubsub#{ $name } hat einen ungültigen Wert.
    }
pubsub-option-too-large = Geben Sie höchstens { $count } ein.
pubsub-option-unsupported = pubsub#{ $name } lässt sich auf diesem Server nicht einschalten.
