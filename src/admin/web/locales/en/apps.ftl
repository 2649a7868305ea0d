## The page "Chat in apps"

apps = Features for the chat inside your own app. Each is off until you set it up.
    .turn-on = Turn on
apps-push = Native push
    .help = Notifies your app through APNs, FCM and Web Push. A user's devices are on the user's page.
    .set-up = Add `[[push.apps]]` to the configuration file, or `apps.push` to the chart's values. `modules.push.enabled` must stay on.
apps-tokens = Login with app tokens
    .help = Users log in with a JWT that your back end signs, and need no password.
    .set-up = Enter a shared key or the URL of a key set, and turn on the logins.
apps-mucsub = Groups without presence
    .help = Subscribers get a room's messages on all devices without joining it (MUC/Sub).
    .set-up = Needs rooms and `modules.mucsub.enabled`.
apps-inbox = Inbox
    .help = One request returns a user's conversations, with the last message and the unread count.
    .set-up = Needs the archive and `modules.inbox.enabled`.
apps-back_end = Back end
    .help = Your server sends messages through the REST API, and gets them from a webhook.
    .set-up = Sending needs an API token and `modules.back_end.enabled`.

## Push

push-provider = Provider
    .apns = APNs
    .apns-voip = APNs (VoIP)
    .fcm = FCM
    .webpush = Web Push

## Room subscriptions

room-field-subscriptions = Users can subscribe
    .help = { apps-mucsub.help }
    .ending = Saving ends all subscriptions to this room.

## Sending

message-field-payload = Further XML elements
    .help = Your app's own data, such as `<order xmlns='urn:example:shop' id='7'/>`.

## App tokens

jwt-configure = Edit app tokens
    .keys = Keys
    .keys-note = One of them is enough. Key files in the configuration count too.
    .claims = Claims
jwt-field-logins = Log in with the app's tokens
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
jwt-test = Check a token
    .intro = Loads the saved keys, and shows why a token is refused.
jwt-field-token = Token (optional)
jwt-add-user = Create app user
    .intro = The account has no password, and can get messages before its first login.
jwt-revoke = Revoke app tokens
    .intro = The user's sessions end, and the app must issue a new token with the claim "iat". To keep the user out, lock the account.
