## The page "Chat in apps"

apps = Features for the chat inside your own app. Each is off until you set it up.
    .turn-on = Turn on
apps-state =
    .on = { extension-state.enabled }
    .off = { extension-state.disabled }
    .failing = { extension-state.failing }
    .unknown = Unknown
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
push-apps = { key-push-apps }
    .note = The figures are those of one router since its start. The metrics cover all routers.
    .empty = { apps-push.set-up }
    .app = App
    .provider = { push-provider }
    .status = { extension-state }
    .idle = Nothing sent yet
    .queued = Queued
    .sent = Sent
    .failed = Failed
push-vapid = Public keys for Web Push
    .note = A browser subscribes with the key as its `applicationServerKey`.
push-devices = Push devices
    .empty = The user has registered no device for your apps.
    .app = { push-apps.app }
    .provider = { push-provider }
    .resource = Resource
    .enabled = { extension-state.enabled }
    .registered = Registered
    .test = Test
push-test = Send test notification
    .intro = The user will see it. A VoIP device gets a call.
    .accepted = The provider accepted the notification.
    .failed = The notification was not accepted: { $cause }
push-remove-device = Remove push device
    .intro = The device gets no notifications until it registers again.

## Room subscriptions

room-field-subscriptions = Users can subscribe
    .help = { apps-mucsub.help }
    .ending = Saving ends all subscriptions to this room.
room-subscribers = Subscribers
    .note = { apps-mucsub.help }
    .empty = Nobody is subscribed to this room.
    .off = This room does not allow subscriptions.
    .member = { room-people.member }
    .name = { user-field-name }
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = Since
user-subscriptions = Subscribed rooms
    .empty = The user is subscribed to no room.
    .add = Subscribe to a room
    .room = Room
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = { room-subscribers.since }
room-subscribe = Add subscriber
    .change = Change subscription
    .members-only = A members-only room takes only its members.
room-subscribe-nick = { room-occupants.nick }
    .help = By default the current or reserved one, or else the user name.
room-subscribe-events = Events
    .help = Without a choice, a subscriber keeps the current events, or gets the first two.
    .messages = Messages
    .subject = Subject
    .presence = Presence
    .participants = Joins and departures
    .affiliations = Permissions
    .subscribers = { room-subscribers }
    .config = { room-tab.settings }
    .system = System events
room-unsubscribe = Unsubscribe
    .intro = The user's permission in the room stays.

## Inbox

inbox-list = { apps-inbox }
    .show = Show conversations
    .empty = The inbox is empty.
    .all = All conversations
    .only-unread = Only unread
    .jid = Chat
    .body = Last message
    .time = { audit.time }
    .unread = Unread
    .muted = Muted
inbox-field-jid = { inbox-list.jid }
inbox-field-unread_only = { inbox-list.only-unread }
inbox-mark-read = Mark as read
    .intro = Clears the unread count on all of the user's devices.

## Sending

message-send-as = Send as this user
    .intro = The recipient sees the user as the sender. The audit log names you.
    .sent = Sent the message. Its ID is:
message-field-payload = Further XML elements
    .help = Your app's own data, such as `<order xmlns='urn:example:shop' id='7'/>`.
room-send = Send message
room-send-from = Sender
    .help = If empty, the room itself is the sender.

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
