## Settings

key-modules-push-enabled = Push-Benachrichtigungen senden
    .help = Weckt mobile Apps bei neuen Nachrichten.
key-modules-push-include_sender = Absender mitsenden
    .help = Der Push-Server der App erfährt, wer geschrieben hat.
key-modules-push-include_body = Text mitsenden
    .help = Der Push-Server der App erhält die ersten 200 Zeichen unverschlüsselter Nachrichten.
key-modules-push-body_placeholder = Text anstelle der Nachricht
    .help = Manche iOS-Apps wachen nur bei Benachrichtigungen mit Text auf.
key-modules-push-errors_max = Push-Fehler bis zum Abbruch
    .help = Nach so vielen dauerhaften Fehlern in Folge wird die Registrierung des Geräts entfernt.
key-modules-push-registrations_max = Push-Geräte pro Benutzer
    .help = Ein weiteres ersetzt das älteste.
key-modules-push-subdomain = Subdomain des Push-Dienstes
    .help = Dort registrieren sich Geräte. Sie braucht keinen DNS-Eintrag.
key-modules-push-share_tokens = Mehrere Konten auf einem Gerät
    .help = Wenn aus, übernimmt das Konto, das ein Geräte-Token registriert, dieses Token.

## Pages and forms

apps-state =
    .on = { extension-state.enabled }
    .off = { extension-state.disabled }
    .failing = { extension-state.failing }
    .unknown = Unbekannt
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
menu-page-apps = Chat in Apps
user-devices = Verschlüsselung und Push-Benachrichtigungen
    .empty = Kein Gerät hat einen Schlüssel veröffentlicht oder sich für Push-Benachrichtigungen registriert.
    .kind = Art
    .label = { user-clients.device }
    .id = Geräte-ID oder Push-Dienst
    .omemo = OMEMO-Schlüssel
    .push = Push-Registrierung

## Audit log

audited-push-test = { $actor } hat eine Testbenachrichtigung an { $account } gesendet
audited-push-remove-device = { $actor } hat ein Push-Gerät von { $account } entfernt

## Notices

push-app-missing = { $host } hat keine App in push.apps, oder modules.push ist ausgeschaltet.
push-device-not-found = { $account } hat kein Push-Gerät „{ $id }“.
push-device-removed = Das Push-Gerät wurde entfernt.
