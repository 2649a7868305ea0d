### Machine-translated from English.

identity-secret = Leer lassen, um den gespeicherten Wert zu behalten.
identity-all-domains = Nur ein Administrator aller Domains kann die Anmeldung ändern oder testen.

## LDAP

ldap-configure = Verzeichnis bearbeiten
    .connection = Verbindung
ldap-field-logins = Mit dem Verzeichnis anmelden
    .help = Speichern und testen Sie die Verbindung, bevor Sie dies einschalten.
ldap-field-preset = Art des Verzeichnisses
    .help = Legt beim Speichern die Filter und Attribute fest, die Sie nicht geändert haben.
    .generic = Andere
    .active-directory = Active Directory
    .openldap = OpenLDAP
    .freeipa = FreeIPA
    .lldap = LLDAP
ldap-field-urls = Server
    .help = Eine URL pro Zeile.
ldap-field-starttls = StartTLS verwenden
    .help = Verschlüsselt Verbindungen zu `ldap://`-Servern.
ldap-field-bind_dn = Dienstkonto
ldap-field-bind_password = Passwort des Dienstkontos
ldap-field-base_dn = Basis-DN
    .help = Benutzer werden unterhalb dieses Eintrags gesucht.
ldap-field-user_filter = Benutzerfilter
    .help = Active Directory: `(&(objectCategory=person)(objectClass=user))`
ldap-field-username_attribute = Attribut des Benutzernamens
    .help = OpenLDAP: `uid`. Active Directory: `sAMAccountName`.
ldap-field-sync_interval = Abstand der Synchronisierung
    .minutes = { $count } { $count ->
        [one] Minute
       *[other] Minuten
    }
ldap-field-shared_groups = Gruppen in Kontaktlisten
    .help = Geben Sie den Namen einer Verzeichnisgruppe ein und drücken Sie die Eingabetaste. `*` steht für alle Gruppen.
ldap-field-unshared_groups = Weitere Gruppen
    .help = Sie werden synchronisiert, aber nicht in Kontaktlisten gezeigt.
ldap-field-administrators = Administratoren
    .help = Die Gruppen, deren Mitglieder Administratoren sind.
ldap-field-room_members = Raummitglieder
    .key = Adresse des Raums
    .value = Gruppe
ldap-test = Verzeichnis testen
    .intro = Verbindet sich mit den gespeicherten Einstellungen. Mit einem Benutzer wird auch die Anmeldung getestet.
ldap-field-user = Benutzername
ldap-field-password = Passwort
ldap-sync = Jetzt synchronisieren
    .intro = Liest die Benutzer und Gruppen des Verzeichnisses.
ldap-confirm = Entfernen bestätigen
    .intro = Bestätigen Sie nur, wenn diese Einträge absichtlich entfernt wurden. Die Daten der Benutzer bleiben erhalten.
    .users = Benutzer
    .groups = Gruppen
    .memberships = Mitgliedschaften
    .roles = Rollen
    .examples = Beispiele
ldap-status = Letzte Synchronisierung
    .finished = Beendet
    .users = Benutzer
    .updated = Aktualisiert
    .disabled = Deaktiviert
    .groups = Gruppen
    .problems = Probleme
    .missing_groups = Fehlende Gruppen

## OpenID Connect

oidc-configure = Anbieter bearbeiten
    .client = OpenID Connect
    .redirect = Registrieren Sie bei Ihrem Anbieter einen Client mit dieser Redirect-URI:
    .tokens = Claims und Token
oidc-field-logins = Über den Anbieter anmelden
oidc-field-issuer = Aussteller
oidc-field-client_id = Client-ID
oidc-field-client_secret = Client-Geheimnis
oidc-field-administrators = { ldap-field-administrators }
    .help = { ldap-field-administrators.help }
oidc-field-username_claim = Claim des Benutzernamens
oidc-field-groups_claim = Claim der Gruppen
oidc-field-scopes = Scopes
oidc-field-audiences = Zielgruppen
    .help = Ohne Angabe muss ein Zugriffstoken für die Client-ID gelten.
oidc-field-introspect = Jedes Token beim Anbieter prüfen
oidc-field-accept_id_tokens = { key-authentication-oidc-accept_id_tokens }
    .help = { key-authentication-oidc-accept_id_tokens.help }
oidc-field-required_claims = { key-authentication-oidc-required_claims }
    .help = { key-authentication-oidc-required_claims.help }
oidc-field-client_scopes = { key-authentication-oidc-client_scopes }
    .help = { key-authentication-oidc-client_scopes.help }
oidc-field-required_scope = { key-authentication-oidc-required_scope }
    .help = { key-authentication-oidc-required_scope.help }
oidc-test = Anbieter testen
    .intro = Verbindet sich mit den gespeicherten Einstellungen.
oidc-field-token = Zu prüfendes Zugriffstoken (optional)
