## The page "Chat in apps"

apps = Funktionen für den Chat in Ihrer eigenen App. Jede ist aus, bis Sie sie einrichten.
    .turn-on = Einschalten
apps-state =
    .on = { extension-state.enabled }
    .off = { extension-state.disabled }
    .failing = { extension-state.failing }
    .unknown = Unbekannt
apps-push = Nativer Push
    .help = Benachrichtigt Ihre App über APNs, FCM und Web Push. Die Geräte stehen auf der Seite des Benutzers.
    .set-up = Ergänzen Sie `[[push.apps]]` in der Konfigurationsdatei oder `apps.push` in den Werten des Charts. `modules.push.enabled` muss an bleiben.
apps-tokens = Anmeldung mit App-Tokens
    .help = Benutzer melden sich mit einem JWT an, das Ihr Backend signiert, und brauchen kein Passwort.
    .set-up = Geben Sie einen gemeinsamen Schlüssel oder die URL eines Schlüsselsatzes ein, und schalten Sie die Anmeldung ein.
apps-mucsub = Gruppen ohne Präsenz
    .help = Abonnenten erhalten die Nachrichten eines Raums auf allen Geräten, ohne ihn zu betreten (MUC/Sub).
    .set-up = Braucht Räume und `modules.mucsub.enabled`.
apps-inbox = Posteingang
    .help = Eine Anfrage liefert die Unterhaltungen eines Benutzers, mit der letzten Nachricht und der Zahl der ungelesenen.
    .set-up = Braucht das Archiv und `modules.inbox.enabled`.
apps-back_end = Backend
    .help = Ihr Server sendet Nachrichten über die REST-API und erhält sie per Webhook.
    .set-up = Das Senden braucht ein API-Token und `modules.back_end.enabled`.

## Push

push-provider = Anbieter
    .apns = APNs
    .apns-voip = APNs (VoIP)
    .fcm = FCM
    .webpush = Web Push
push-apps = { key-push-apps }
    .note = Die Zahlen stammen von einem Router seit seinem Start. Die Metriken umfassen alle Router.
    .empty = { apps-push.set-up }
    .app = App
    .provider = { push-provider }
    .status = { extension-state }
    .idle = Noch nichts gesendet
    .queued = Wartend
    .sent = Gesendet
    .failed = Fehlgeschlagen
push-vapid = Öffentliche Schlüssel für Web Push
    .note = Ein Browser abonniert mit dem Schlüssel als `applicationServerKey`.
push-devices = Push-Geräte
    .empty = Der Benutzer hat kein Gerät für Ihre Apps registriert.
    .app = { push-apps.app }
    .provider = { push-provider }
    .resource = Ressource
    .enabled = { extension-state.enabled }
    .registered = Registriert
    .test = Testen
push-test = Testbenachrichtigung senden
    .intro = Der Benutzer wird sie sehen. Ein VoIP-Gerät erhält einen Anruf.
    .accepted = Der Anbieter hat die Benachrichtigung angenommen.
    .failed = Die Benachrichtigung wurde nicht angenommen: { $cause }
push-remove-device = Push-Gerät entfernen
    .intro = Das Gerät erhält keine Benachrichtigungen, bis es sich erneut registriert.

## Room subscriptions

room-field-subscriptions = Benutzer können abonnieren
    .help = { apps-mucsub.help }
    .ending = Das Speichern beendet alle Abonnements dieses Raums.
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

## Inbox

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

## Sending

message-send-as = Als dieser Benutzer senden
    .intro = Der Empfänger sieht den Benutzer als Absender. Das Audit-Protokoll nennt Sie.
    .sent = Die Nachricht wurde gesendet. Ihre ID ist:
message-field-payload = Weitere XML-Elemente
    .help = Eigene Daten Ihrer App, etwa `<order xmlns='urn:example:shop' id='7'/>`.
room-send = Nachricht senden
room-send-from = Absender
    .help = Wenn leer, ist der Raum selbst der Absender.

## App tokens

jwt-configure = App-Tokens bearbeiten
    .keys = Schlüssel
    .keys-note = Eines von beiden genügt. Schlüsseldateien aus der Konfiguration zählen ebenfalls.
    .claims = Claims
jwt-field-logins = Mit den Tokens der App anmelden
    .help = { apps-tokens.help }
jwt-field-secret = { key-authentication-jwt-secret }
    .help = { key-authentication-jwt-secret.help }
jwt-field-jwks_url = { key-authentication-jwt-jwks_url }
    .help = { key-authentication-jwt-jwks_url.help }
jwt-field-issuer = { key-authentication-jwt-issuer }
    .help = { key-authentication-jwt-issuer.help }
jwt-field-audiences = { key-authentication-jwt-audiences }
    .help = { key-authentication-jwt-audiences.help }
jwt-field-require_audience = { key-authentication-jwt-require_audience }
    .help = { key-authentication-jwt-require_audience.help }
jwt-field-username_claim = { key-authentication-jwt-username_claim }
    .help = { key-authentication-jwt-username_claim.help }
jwt-field-required_claims = { key-authentication-jwt-required_claims }
    .help = { key-authentication-jwt-required_claims.help }
jwt-test = Token prüfen
    .intro = Lädt die gespeicherten Schlüssel und zeigt, warum ein Token abgelehnt wird.
jwt-field-token = Token (optional)
jwt-add-user = App-Benutzer anlegen
    .intro = Das Konto hat kein Passwort und kann schon vor der ersten Anmeldung Nachrichten erhalten.
jwt-revoke = App-Tokens widerrufen
    .intro = Die Sitzungen des Benutzers enden, und die App muss ein neues Token mit dem Claim „iat“ ausstellen. Um ihn auszuschließen, sperren Sie das Konto.
