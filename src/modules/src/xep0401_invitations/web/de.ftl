## Settings

key-modules-invitations-enabled = Einladungslinks erlauben
    .help = Benutzer können Links erstellen, die den Empfänger zu ihrem Kontakt machen.
key-modules-invitations-accounts = Wer neue Benutzer einladen darf
    .help = Deren Einladungen können auch bei ausgeschalteter Registrierung ein Konto anlegen.
    .nobody = Niemand
    .administrators = Administratoren
    .users = Alle Benutzer
key-modules-invitations-administrators = Administratoren für Einladungen
    .help = Diese Benutzer gelten beim Einladen im Chat-Client als Administratoren.
key-modules-invitations-valid_days = Einladungen verfallen nach
    .help = Ein ungenutzter Link wird dann ungültig.
key-modules-invitations-open_max = Offene Einladungen pro Benutzer
    .help = Höchstzahl ungenutzter Links eines Benutzers.

## Pages and forms

invitations = Offene Einladungen
    .empty = Es gibt keine offenen Einladungen.
    .user_name = Benutzername
    .creator = Eingeladen von
    .expires = Läuft ab
    .any-name = Nicht festgelegt
    .by-script = Kommandozeile oder API
invitations-off = Einladungen erlauben
    .accounts = Einladungen können in dieser Domain erst Konten anlegen, wenn ein Administrator das erlaubt.
    .enabled = Einladungen sind in dieser Domain ausgeschaltet.
invite-create = Einladung erstellen
    .intro = Sie erhalten einen Link, mit dem eine Person ein Konto anlegen kann, im Browser oder in einer Chat-App.
invite-create-user_name = Benutzername
    .help = Leer lassen, damit die Person selbst wählt.
invite-created = Die Einladung ist bereit
    .intro = Senden Sie der Person diesen Link oder lassen Sie sie den Code scannen. Er wird nur jetzt angezeigt.
    .for-apps = Direkter Link für Chat-Apps
invite-revoke = Widerrufen
    .title = Einladung widerrufen
    .intro = Der Link funktioniert dann nicht mehr.
    .choose = Wählen Sie zuerst eine Einladung in der Liste.
account-site = Kontoseite
    .note = Hier bearbeiten Benutzer ihr Profil, melden Geräte ab und exportieren ihre Daten.
    .url = Adresse
    .password_change = Passwortänderung
    .reset_by_email = Zurücksetzen per E-Mail
    .account_deletion = Kontolöschung
    .no-url = Links zu den Webseiten der Benutzer brauchen die Einstellungen `web.public_url` und `account_pages.enabled`.
menu-page-invitations = Einladungen

## Audit log

audited-invite-create = { $actor } hat eine Einladung für { $invited } erstellt
audited-invite-revoke = { $actor } hat eine Einladung zu { $domain } widerrufen

## Notices

invitation-accounts-disabled = { invitations-off.accounts }
invitation-domain-too-long = Die Domain ist zu lang für Einladungen.
invitation-limit-reached = Es gibt zu viele offene Einladungen. Widerrufen Sie zuerst einige.
invitation-name-invalid = { account-error.user-name }
invitation-name-repeated = Der Benutzername ist doppelt angegeben.
invitation-name-taken = { account-error.name-taken }
invitation-not-found = Diese Einladung ist nicht mehr offen.
invitation-revoked = Die Einladung wurde widerrufen.
