## The page "Chat in apps"

apps = Funktionen für den Chat in Ihrer eigenen App. Jede ist aus, bis Sie sie einrichten.
    .turn-on = Einschalten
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

## Room subscriptions

room-field-subscriptions = Benutzer können abonnieren
    .help = { apps-mucsub.help }
    .ending = Das Speichern beendet alle Abonnements dieses Raums.

## Sending

message-field-payload = Weitere XML-Elemente
    .help = Eigene Daten Ihrer App, etwa `<order xmlns='urn:example:shop' id='7'/>`.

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
