### Machine-translated from English.

## For users

account-recovery = E-Mail zur Wiederherstellung
    .intro = Wenn Sie Ihr Passwort vergessen, senden wir einen Link an diese Adresse. Andere Benutzer sehen sie nicht.
    .help = Leeren Sie das Feld, um die Adresse zu entfernen.
    .submit = Adresse speichern
    .missing = Hinterlegen Sie eine E-Mail-Adresse, falls Sie Ihr Passwort vergessen
account-confirmation = E-Mail-Adresse bestätigen
    .intro = Links zum Zurücksetzen Ihres Passworts gehen künftig an { $email }.
    .submit = Adresse bestätigen
account-confirmation-email =
    Für das Konto { $account } bei { $name } sollen Links zum Zurücksetzen des Passworts an diese Adresse gehen.
    Öffnen Sie zur Bestätigung innerhalb von { $minutes } Min. diesen Link:

    { $link }

    Wenn das nicht Ihr Konto ist, ignorieren Sie diese E-Mail.
    .subject = E-Mail-Adresse für { $name } bestätigen
account-replaced-email =
    Links zum Zurücksetzen des Passworts von { $account } bei { $name } gehen nicht mehr an diese Adresse.

    Wenn Sie das nicht geändert haben, kennt jemand anderes Ihr Passwort. Wenden Sie sich an Ihren Administrator.
    .subject = Ihre E-Mail zur Wiederherstellung bei { $name } wurde geändert

## For administrators

user-set-recovery-email = E-Mail zur Wiederherstellung festlegen
    .intro = An diese Adresse gehen Links zum Zurücksetzen des Passworts. Sie gehört nicht zum öffentlichen Profil.
    .confirmed = { $email } (vom Benutzer bestätigt)
user-set-recovery-email-email = { account-recovery }
    .help = { account-recovery.help }
domain-adopt-emails = E-Mail-Adressen übernehmen
    .intro = Benutzer ohne E-Mail zur Wiederherstellung erhalten Links zum Zurücksetzen künftig an die Adresse, die jetzt in ihrem Profil steht. Niemand hat diese Adressen bestätigt. Übernehmen Sie sie nur, wenn Sie ihnen vertrauen, etwa nach einem Import.
