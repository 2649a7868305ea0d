## Settings

key-modules-push-enabled = Send push notifications
    .help = Wakes mobile apps when a message arrives.
key-modules-push-include_sender = Include the sender
    .help = The app's push server learns who wrote.
key-modules-push-include_body = Include the text
    .help = The app's push server gets the first 200 characters of unencrypted messages.
key-modules-push-body_placeholder = Text in place of the message
    .help = Some iOS apps wake only for a notification with a text.
key-modules-push-errors_max = Push errors before giving up
    .help = A device's registration is removed after this many permanent errors in a row.
key-modules-push-registrations_max = Push devices per user
    .help = A further one replaces the oldest.
key-modules-push-subdomain = Subdomain of the push service
    .help = Devices register there. It needs no DNS record.
key-modules-push-share_tokens = Several accounts on one device
    .help = If off, the account that registers a device token takes it over.

## Pages and forms

apps-state =
    .on = { extension-state.enabled }
    .off = { extension-state.disabled }
    .failing = { extension-state.failing }
    .unknown = Unknown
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
menu-page-apps = Chat in apps
user-devices = Encryption and push notifications
    .empty = No device has published an encryption key or registered for push notifications.
    .kind = Kind
    .label = { user-clients.device }
    .id = Device ID or push service
    .omemo = OMEMO key
    .push = Push registration

## Audit log

audited-push-test = { $actor } sent a test notification to { $account }
audited-push-remove-device = { $actor } removed a push device of { $account }

## Notices

push-app-missing = { $host } has no app in push.apps, or modules.push is disabled.
push-device-not-found = There is no push device "{ $id }" of { $account }.
push-device-removed = Removed the push device.
