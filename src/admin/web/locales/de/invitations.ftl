### Machine-translated from English.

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
logo-upload = Logo hochladen
    .intro = Die Kontoseiten zeigen es neben dem Namen des Dienstes.
logo-upload-image = { key-account_pages-logo }
    .help = { key-account_pages-logo.help }
logo-remove = Logo entfernen
