### Machine-translated from English.

role = Rolle
    .viewer = Betrachter
    .user-manager = Benutzerverwalter
    .operator = Betreiber
    .administrator = Administrator
    .back-end = Backend einer App
role-help =
    .viewer = Liest alles außer Nachrichten und Zugriffsrechten.
    .user-manager = Verwaltet auch Benutzer, Gruppen und Sitzungen.
    .operator = Verwaltet auch Räume, Sperren und den Cluster.
    .administrator = Verwaltet auch Einstellungen und Rechte und liest Archive.
    .back-end = Sendet nur Nachrichten, liest Posteingänge und verwaltet Räume und Benutzer ohne Rolle.
roles = Rollen
    .name = { user-field-name }
    .empty = Hier hat noch niemand eine Rolle.
    .account = Benutzer
    .role = Rolle
    .domain = Gilt für
    .source = Vergeben durch
role-source =
    .console = Einen Administrator
    .file = Die Konfigurationsdatei
    .provider = Eine Gruppe in { $provider }
role-grant = Rolle vergeben
    .change = Rolle ändern
    .intro = Die Rolle ersetzt eine bisherige, und der Benutzer muss sich neu anmelden.
role-revoke = Rolle entziehen
    .intro = Der Benutzer verliert den Zugang zur Konsole, und seine API-Token werden ungültig.
role-field-account = Benutzer
role-field-domain = Gilt für
    .help = Eine Rolle für eine Domain umfasst nichts, was den ganzen Server betrifft.

## API tokens

tokens = { menu-page-tokens }
    .empty = Skripte brauchen ein Token für Vestas API oder Openfires REST-API.
    .name = Name
    .role = { role }
    .domain = { roles.domain }
    .creator = Angelegt von
    .expires = Läuft ab
    .last_used = Zuletzt benutzt
token-create = Token anlegen
    .once = Kopieren Sie das Token jetzt. Es wird nur einmal angezeigt.
    .usage = Senden Sie es als `Authorization: Bearer TOKEN`.
token-field-name = Name
    .help = Das Skript oder System, das das Token verwendet.
token-field-scopes = Weitere Rechte eines Backends
    .read = Nachrichten und Listen lesen
    .upload = Dateien hochladen
    .delete = Nachrichten und Dateien löschen
token-field-lifetime = Gültigkeit
    .days = { $count } { $count ->
        [one] Tag
       *[other] Tage
    }
token-revoke = Token widerrufen
    .intro = Die damit angelegten Token enden ebenfalls.
totp = Zweiter Faktor
    .off = Ihr Passwort allein öffnet die Konsole. Fügen Sie einen Code aus einer Authenticator-App hinzu.
    .on = Die Konsole verlangt zu Ihrem Passwort einen Code. Unbenutzte Wiederherstellungscodes: { $count }.
totp-enable = Zweiten Faktor einrichten
    .intro = Scannen Sie dies mit Ihrer Authenticator-App oder geben Sie dort den Schlüssel ein. Danach brauchen Skripte ein API-Token, und Ihr Chat-Client bietet keine Verwaltungsbefehle mehr an.
totp-enable-code = Code aus der App
totp-field-code = Code aus der App oder Wiederherstellungscode
totp-codes = Wiederherstellungscodes
    .once = Bewahren Sie diese Codes sicher auf. Sie werden nur jetzt gezeigt, und jeder ersetzt einmal den Code der App.
totp-renew = Neue Wiederherstellungscodes
    .intro = Ihre bisherigen Wiederherstellungscodes werden ungültig.
totp-disable = Zweiten Faktor ausschalten
totp-reset = Zweiten Faktor zurücksetzen
    .intro = Die Person kann sich dann allein mit dem Passwort anmelden.
