## Settings

key-modules-offline-enabled = Offline-Nachrichten speichern
    .help = Sonst geht eine Nachricht an abwesende Benutzer an den Absender zurück.
    .words = offline message policy, bounce, xmpp.offline.type
key-modules-offline-messages_max = Offline-Nachrichten pro Benutzer
    .help = Weitere gehen zurück. Absender mit wenigen wartenden Nachrichten kommen bis zur doppelten Zahl noch durch.
    .words = storage limit, xmpp.offline.quota
