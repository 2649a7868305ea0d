## Settings

key-modules-registration-enabled = Registrierung im Chat-Client erlauben
    .help = Benutzer können ihr Konto löschen, und Fremde können sich registrieren, wenn die nächste Einstellung es erlaubt.
    .words = inband account registration, in-band, self-registration, signup, register.inband
key-modules-registration-new_accounts = Jeder kann ein Konto anlegen
    .help = Gilt nur, solange die Registrierung im Chat-Client erlaubt ist.
    .words = inband account registration, register.inband
key-modules-registration-approval = Neue Konten brauchen eine Freigabe
    .help = Sie warten unter Benutzer › Registrierungen. Eingeladene brauchen keine.
key-modules-registration-password_change = Benutzer können ihr Passwort ändern
    .help = Das gilt auch bei ausgeschalteter Registrierung.
    .words = register.password
key-modules-registration-account_deletion = Benutzer können ihr Konto löschen
    .help = Das geht auch bei ausgeschalteter Registrierung. Administratoren und Verzeichnisbenutzer sind ausgenommen.
key-modules-registration-instructions = Hinweis zur Registrierung
    .help = Clients zeigen diesen Text im Registrierungsformular.

## Pages and forms

registration-approve = Freigeben
    .intro = Die Person kann sich dann mit dem gewählten Passwort anmelden.
registration-reject = Ablehnen
    .intro = Der Name wird wieder frei.
menu-page-registrations = Registrierungen

## Audit log

audited-registration-approve = { $actor } hat die Registrierung von { $account } freigegeben
audited-registration-reject = { $actor } hat die Registrierung von { $account } abgelehnt

## Notices

registration-not-found = Keine Registrierung von { $account } wartet auf Freigabe.
registration-name-taken = Der Name { $account } ist inzwischen vergeben. Lehnen Sie diese Registrierung ab.
registration-rejected = Die Registrierung von { $account } wurde abgelehnt.
