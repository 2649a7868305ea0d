form-setting-malformed = „{ $name }“ hat nicht die Form NAME=WERT.
form-setting-repeated = { $name } ist doppelt angegeben: als Feld und in settings.
form-setting-unknown = Es gibt keine Einstellung „{ $name }“.
users-too-many = Nennen Sie höchstens { $count } Benutzer.
user-foreign = { $account } ist kein Benutzer von { $domain }.
messages-kept = Diese Domain bewahrt alle Nachrichten auf.
conversation-deleted = Die Kopie der Direktnachrichten mit { $jid } wurde für den Benutzer gelöscht.
nick-invalid = Der Spitzname ist ungültig.
room-not-created = Diesen Raum gibt es nicht. Erstellen Sie ihn zuerst.
room-not-found = Es gibt keinen Raum { $room }.
room-owner-required = Ein Raum braucht einen Eigentümer. Fügen Sie zuerst einen weiteren hinzu.
room-service-not-found = Es gibt keinen Raumdienst "{ $subdomain }".
