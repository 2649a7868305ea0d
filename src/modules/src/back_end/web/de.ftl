## Settings

key-modules-back_end-enabled = Nachrichten über die REST-API senden
    .help = Administratoren und Backend-Tokens können dann im Namen eines Benutzers schreiben.

## Pages and forms

message-send-as = Als dieser Benutzer senden
    .intro = Der Empfänger sieht den Benutzer als Absender. Das Audit-Protokoll nennt Sie.
    .sent = Die Nachricht wurde gesendet. Ihre ID ist:
room-send = Nachricht senden
room-send-from = Absender
    .help = Wenn leer, ist der Raum selbst der Absender.
room-messages = Nachrichten anzeigen
    .audited = Das Lesen der Nachrichten wird im Audit-Protokoll vermerkt.
    .empty = Das Archiv enthält keine Nachrichten dieses Raums.
    .off = Dieser Raum archiviert keine neuen Nachrichten.

## Audit log

audited-room-send = { $actor } hat eine Nachricht an { $room } gesendet
audited-message-send-as = { $actor } hat als { $account } eine Nachricht an { $to } gesendet
audited-message-list = { $actor } hat die Unterhaltung von { $account } mit { $jid } gelesen
audited-message-edit = { $actor } hat eine Nachricht zwischen { $account } und { $jid } bearbeitet
audited-message-delete = { $actor } hat eine Nachricht zwischen { $account } und { $jid } gelöscht
audited-room-messages = { $actor } hat die Nachrichten von { $room } gelesen
audited-room-edit-message = { $actor } hat eine Nachricht in { $room } bearbeitet
audited-room-delete-message = { $actor } hat eine Nachricht in { $room } gelöscht

## Notices

back-end-disabled = Das Senden über die API ist für { $host } ausgeschaltet. Setzen Sie modules.back_end.enabled = true.
idempotency-key-invalid = Ein Idempotenzschlüssel muss 1 bis { $count } Bytes haben.
idempotency-key-reused = Dieser Idempotenzschlüssel wurde für eine andere Nachricht verwendet.
message-content-missing = Eine Nachricht braucht einen Text oder Nutzdaten.
custom-invalid = Die Daten müssen ein JSON-Objekt oder -Array sein, höchstens 32 Ebenen tief und ohne den Schlüssel `$notice`.
file-url-invalid = Die URL muss mit https:// oder http:// beginnen und darf keine Leerzeichen enthalten.
peer-not-user = { $jid } ist kein Benutzer.
message-author-foreign = Der Verfasser der Nachricht ist keiner Ihrer Benutzer.
message-id-reused = Der Client des Verfassers hat einer späteren Nachricht dieselbe ID gegeben, daher finden Clients diese nicht.
message-without-id = Die Nachricht wurde ohne ID gesendet, daher finden Clients sie nicht.
message-deleted = Die Nachricht wurde gelöscht.
message-too-old = Nur die neuesten 10.000 Nachrichten oder 16 MiB lassen sich bearbeiten.
message-removed-silently = Die Nachricht wurde entfernt, aber kein Client benachrichtigt: { $rest }
message-copy-not-stored = Die Kopie des Absenders konnte nicht gespeichert werden.
message-dropped = Eine Regel oder ein Plug-in hat die Nachricht verworfen.
message-malformed = Die Nachricht ist keine gültige Stanza: { $cause }.
message-not-stanza = Die Nachricht ist keine gültige Stanza.
message-outcome-unknown = Die Nachricht wurde möglicherweise gesendet. Wiederholen Sie die Anfrage mit demselben Idempotenzschlüssel. { $rest }
message-refused = { $to } hat die Nachricht abgelehnt ({ $cause }).
message-refused-by-rule = Eine Regel oder ein Plug-in hat die Nachricht abgelehnt ({ $cause }).
message-too-large = Die Nachricht hat { $count } Bytes, und limits.stanza ist { $limit }.
nick-taken = Ein anderer Benutzer von { $to } hat diesen Spitznamen. Wählen Sie einen mit nick ({ $cause }).
nick-without-sender = Ein Spitzname braucht einen Absender, weil der Raum selbst keinen hat.
payload-malformed = Die Nutzdaten müssen wohlgeformte XML-Elemente sein, ohne Kommentare oder Text dazwischen.
payload-namespace-missing = <{ $name }/> in den Nutzdaten braucht einen eigenen Namensraum, etwa xmlns='urn:example:app'.
payload-reserved = Die Nutzdaten dürfen <{ $name }/> aus { $namespace } nicht enthalten, weil nur der Server es hinzufügt.
recipient-blocked = { $from } hat { $to } blockiert ({ $cause }).
recipient-not-user = { $to } ist kein Benutzer. Verwenden Sie für einen Raum POST /rooms/{"{"}room{"}"}/messages.
recipient-unavailable = { $to } hat { $from } blockiert oder ist offline und kann die Nachricht nicht speichern ({ $cause }).
recipient-unroutable = { $domain } ist nicht erreichbar: Die Domain wird hier nicht betrieben, und die Föderation mit ihr ist ausgeschaltet.
sender-locked = Das Konto { $sender } ist gesperrt oder deaktiviert.
sender-refused = { $from } kann diese Nachricht nicht senden ({ $cause }).
sender-without-voice = { $from } hat in { $to } kein Rederecht ({ $cause }).
