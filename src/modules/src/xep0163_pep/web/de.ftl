## Settings

key-modules-pep-enabled = Persönliche Knoten anbieten
    .help = Clients brauchen sie für Schlüssel, Avatare und Lesezeichen.
    .words = OMEMO, xmpp.pep.enabled
key-modules-pep-limits-nodes_per_account = Persönliche Knoten pro Benutzer
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-modules-pep-limits-items_max = Einträge pro persönlichem Knoten
    .help = So viele kann ein Knoten höchstens aufbewahren.
key-modules-pep-limits-item_bytes_max = Maximale Größe eines persönlichen Eintrags
    .help = Das begrenzt auch Avatare.
key-modules-pep-limits-bytes_max = Speicher für die Knoten eines Benutzers
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-modules-pep-limits-subscribers_max = Abonnenten pro Benutzer
    .help = Auch Zugehörigkeiten zählen zu dieser Grenze.

## Pages and forms

user-nodes = Persönliche Knoten
    .note = Daten, die die Clients des Benutzers auf dem Server ablegen, etwa Avatare, Lesezeichen und öffentliche Schlüssel.
    .empty = Die Clients des Benutzers haben nichts abgelegt.
    .node = Knoten
    .published = Einträge
    .size = { user-files.size }
user-remove-node = Knoten löschen
    .intro = Der Knoten wird mit allen Einträgen gelöscht.

## Audit log

audited-user-remove-node = { $actor } hat den Knoten { $node } von { $account } gelöscht

## Notices

pep-node-not-removed = Der Knoten konnte nicht gelöscht werden. Versuchen Sie es erneut.
pep-node-removed = Der Knoten { $node } wurde gelöscht.
