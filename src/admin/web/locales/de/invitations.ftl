### Machine-translated from English.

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

## The account page

account-site = Kontoseite
    .note = Hier bearbeiten Benutzer ihr Profil, melden Geräte ab und exportieren ihre Daten.
    .url = Adresse
    .password_change = Passwortänderung
    .reset_by_email = Zurücksetzen per E-Mail
    .account_deletion = Kontolöschung
    .no-url = Links zu den Webseiten der Benutzer brauchen die Einstellungen `web.public_url` und `account_pages.enabled`.

## Password reset

user-reset-link = Link zum Zurücksetzen erstellen
    .intro = Mit diesem Link kann der Benutzer einmal ein neues Passwort wählen. Bis dahin gilt das aktuelle. Frühere Links werden ungültig.
    .submit = Link erstellen
    .created = Der Link ist bereit
    .result = Geben Sie diesen Link nur dem Inhaber von { $account }. Er wird nur jetzt angezeigt.
user-reset-link-account = Benutzer
mail-test = Test-E-Mail senden
    .intro = Prüft den Mailserver, der Links zum Zurücksetzen von Passwörtern versendet.
mail-test-recipient = E-Mail-Adresse
mail-test-email = { $name } kann über diesen Mailserver E-Mails senden.
    .subject = Test-E-Mail von { $name }

## Single sign-on

account-redirect-uri = Für die Kontoseite der Benutzer zusätzlich diese:
registrations = { menu-page-registrations }
    .empty = Keine Registrierung wartet auf Freigabe. Sie können die Freigabe in den Einstellungen verlangen.
    .account = { user-field-account }
    .requested = Angefragt
    .waiting = Registrierungen, die auf Freigabe warten: { $count }
registration-approve = Freigeben
    .intro = Die Person kann sich dann mit dem gewählten Passwort anmelden.
registration-reject = Ablehnen
    .intro = Der Name wird wieder frei.
logo-upload = Logo hochladen
    .intro = Die Kontoseiten zeigen es neben dem Namen des Dienstes.
logo-upload-image = { key-account_pages-logo }
    .help = { key-account_pages-logo.help }
logo-remove = Logo entfernen
