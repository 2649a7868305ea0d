### Machine-translated from English.

### The label and explanation of each configuration key. `.words` has further search terms, such as Openfire's names.

## authentication

key-authentication-providers = Anmeldeverfahren
    .help = Sie werden in dieser Reihenfolge versucht. Richten Sie LDAP oder Single Sign-on vorher ein. Gäste brauchen eine eigene Domain.
    .words = anonymous login, SASL mechanisms, xmpp.auth.anonymous, provider.auth.className
    .internal = Vestas Passwörter
    .ldap = LDAP-Verzeichnis
    .oidc = Single Sign-on
    .plugin = Plug-in
    .kerberos = Kerberos
    .certificate = Client-Zertifikate
    .anonymous = Anonyme Gäste
    .jwt = { menu-page-jwt }
key-authentication-scram_iterations = Hash-Runden für Passwörter
    .help = SCRAM-Iterationen für neue Passwörter, mindestens 10.000. Clients berechnen sie bei jeder Anmeldung.
    .words = sasl.scram-sha-1.iteration-count
key-authentication-partial_verifiers = Importierte Passwort-Hashes annehmen
    .help = Konten mit Hashes für nur einige SCRAM-Verfahren können sich anmelden. Jeder kann dann erkennen, dass ein solches Konto existiert.
key-authentication-password_length_min = Mindestlänge für Passwörter
    .help = In Zeichen. Bestehende Passwörter bleiben gültig.
    .words = password policy
key-authentication-web_password_length_min = Passwortlänge auf Webseiten
    .help = Das Minimum in der Konsole, auf den Kontoseiten und auf der Chat-Seite.
key-authentication-password_deny_list = Verbotene Passwörter
    .help = Sie werden als neue Passwörter in jeder Schreibweise abgelehnt.
    .words = password policy
key-authentication-password_deny_list_file = Datei mit verbotenen Passwörtern
    .help = Eines pro Zeile, bis 64 MiB.
key-authentication-password_mechanisms = Verfahren für die Passwortanmeldung
    .help = Ohne Verfahren brauchen Clients Kerberos, ein Zertifikat oder ein Token.
    .words = sasl.mechs
    .scram = SCRAM
    .plain = PLAIN
key-authentication-allowed_networks = Erlaubte Client-Netze
    .help = Gibt es Einträge, können sich Clients nur aus diesen Adressbereichen anmelden.
    .words = xmpp.client.login.allowed
key-authentication-blocked_networks = Gesperrte Client-Netze
    .help = Aus diesen Adressbereichen können sich Clients nicht anmelden.
    .words = xmpp.client.login.blocked
key-authentication-sasl2 = Schnellere Anmeldung anbieten
    .help = Moderne Clients verbinden sich mit SASL2 und Bind 2 in weniger Schritten.
key-authentication-token_lifetime = Ungenutzte Geräte merken für
    .help = So lange kann sich ein Gerät mit seinem FAST-Token anmelden. 0 schaltet diese Tokens aus.
key-authentication-external_token_lifetime = Externe Anmeldungen erneut bestätigen nach
    .help = Ein per LDAP, Single Sign-on oder Zertifikat angemeldetes Gerät muss das dann wiederholen.
key-authentication-client_ca_file = CAs der Client-Zertifikate
    .help = Eine PEM-Datei, nötig für die Anmeldung per Zertifikat.
    .words = mutual authentication, truststore
key-authentication-tls_version_min = Älteste TLS-Version
    .help = Clients mit älterer Version können sich nicht verbinden.
    .words = SSL, encryption protocols
key-authentication-require_channel_binding = Kanalbindung verlangen
    .help = Erlaubt nur an die TLS-Verbindung gebundene Anmeldungen. Browser können das nicht.
key-authentication-require_post_quantum = Post-Quanten-Schlüsselaustausch verlangen
    .help = Clients ohne X25519MLKEM768 können sich nicht verbinden.

## authentication.ldap

key-authentication-ldap-preset = Art des Verzeichnisses
    .help = Legt beim Speichern die Filter und Attribute fest, die Sie nicht geändert haben.
    .generic = Andere
    .active-directory = Active Directory
    .openldap = OpenLDAP
    .freeipa = FreeIPA
    .lldap = LLDAP
key-authentication-ldap-urls = Verzeichnisserver
    .help = In bevorzugter Reihenfolge, etwa `ldaps://dc1.example.com`.
    .words = ldap.host, ldap.port
key-authentication-ldap-starttls = StartTLS verwenden
    .help = Sonst senden `ldap://`-Verbindungen Passwörter im Klartext.
    .words = ldap.startTlsEnabled
key-authentication-ldap-ca_file = CAs des Verzeichnisses
    .help = Eine PEM-Datei. Standard sind die CAs des Systems.
key-authentication-ldap-bind_dn = Dienstkonto
    .help = Der DN, der das Verzeichnis durchsucht. Wenn leer, wird anonym gesucht.
    .words = administrator DN, ldap.adminDN
key-authentication-ldap-bind_password = Passwort des Dienstkontos
    .help = Es wird nie wieder angezeigt.
    .words = ldap.adminPassword
key-authentication-ldap-bind_password_file = Datei mit dem Passwort des Dienstkontos
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-authentication-ldap-base_dn = Basis-DN
    .help = Benutzer werden unter diesem Eintrag gesucht.
    .words = ldap.baseDN
key-authentication-ldap-user_filter = Benutzerfilter
    .help = Wählt die Einträge aus, die Benutzer sind.
    .words = ldap.searchFilter
key-authentication-ldap-username_attribute = Attribut des Benutzernamens
    .help = Meist `uid`, bei Active Directory `sAMAccountName`.
    .words = ldap.usernameField
key-authentication-ldap-username_suffix = Endung des Benutzernamens
    .help = Folgt im Attribut auf den Namen. Bei `userPrincipalName` und `mail` ist @ mit der Domain Standard.
    .words = ldap.usernameSuffix
key-authentication-ldap-group_base_dn = Basis-DN der Gruppen
    .help = Standardmäßig werden Gruppen unter dem Basis-DN gesucht.
key-authentication-ldap-group_filter = Gruppenfilter
    .help = Wählt die Einträge aus, die Gruppen sind.
    .words = ldap.groupSearchFilter
key-authentication-ldap-nested_groups = Verschachtelte Gruppen einbeziehen
    .help = Mitglieder einer Untergruppe zählen als Mitglieder.
key-authentication-ldap-primary_groups = Primäre Gruppen berücksichtigen
    .help = Benutzer sind Mitglieder der Gruppe, die `primaryGroupID` oder `gidNumber` nennt.
key-authentication-ldap-shared_groups = Gruppen in Kontaktlisten
    .help = Ihre Mitglieder sehen einander als Kontakte. `*` steht für alle Gruppen.
key-authentication-ldap-unshared_groups = Nicht geteilte Gruppen
    .help = Sie werden für Räume und Lesezeichen gelesen und erscheinen in keiner Kontaktliste.
key-authentication-ldap-room_members = Gruppen als Raummitglieder
    .help = Macht eine Verzeichnisgruppe zu Mitgliedern eines bestehenden Raums.
    .key = Raumadresse
    .value = Gruppe
key-authentication-ldap-create_accounts = Alle Konten vorab anlegen
    .help = Benutzer sind dann schon vor der ersten Anmeldung auffindbar und erreichbar.
key-authentication-ldap-sync_interval = Verzeichnis lesen alle
    .help = Ein deaktivierter Benutzer verliert etwa nach dieser Zeit seine Sitzungen.
key-authentication-ldap-removal_percent_max = Ohne Bestätigung höchstens entfernen
    .help = In Prozent der Benutzer, Gruppen, Mitgliedschaften oder Rollen. 100 schaltet die Prüfung ab.
key-authentication-ldap-timeout = Zeitlimit des Verzeichnisses
    .help = Für den Verbindungsaufbau und jede Anfrage.
key-authentication-ldap-pool_size = Gleichzeitige Verzeichnisanmeldungen
    .help = Pro Router. Jede nutzt zwei Verbindungen.
key-authentication-ldap-page_size = Seitengröße des Verzeichnisses
    .help = Einträge pro Anfrage beim Auflisten.
    .words = ldap.pagedResultsSize
key-authentication-ldap-vcard-name = Attribute für den vollen Namen
    .help = Das erste vorhandene wird verwendet. Wenn leer, füllen Benutzer das Feld aus.
    .words = user mapping, ldap.nameField
key-authentication-ldap-vcard-given_name = Attribute für den Vornamen
    .help = Das erste vorhandene wird verwendet. Wenn leer, füllen Benutzer das Feld aus.
key-authentication-ldap-vcard-family_name = Attribute für den Nachnamen
    .help = Das erste vorhandene wird verwendet. Wenn leer, füllen Benutzer das Feld aus.
key-authentication-ldap-vcard-email = Attribute für die E-Mail-Adresse
    .help = Das erste vorhandene wird verwendet. Wenn leer, füllen Benutzer das Feld aus.
    .words = ldap.emailField
key-authentication-ldap-vcard-phone = Attribute für die Telefonnummer
    .help = Das erste vorhandene wird verwendet. Wenn leer, füllen Benutzer das Feld aus.
key-authentication-ldap-vcard-organisation = Attribute für die Organisation
    .help = Das erste vorhandene wird verwendet. Wenn leer, füllen Benutzer das Feld aus.
key-authentication-ldap-vcard-title = Attribute für die Position
    .help = Das erste vorhandene wird verwendet. Wenn leer, füllen Benutzer das Feld aus.

## authentication.kerberos

key-authentication-kerberos-keytab_file = Keytab-Datei
    .help = Die Datei mit den Schlüsseln des Dienstprinzipals.
    .words = GSSAPI, SSO, sasl.gssapi.config
key-authentication-kerberos-realms = Zugelassene Realms
    .help = Ohne Angabe nur der Realm der Keytab-Datei. Gleiche Namen in diesen Realms teilen sich ein Konto.
    .words = sasl.realm, sasl.approvedRealms
key-authentication-kerberos-hostname = Hostname des Dienstprinzipals
    .help = Er sagt Clients, welches Ticket sie anfordern sollen.

## authentication.oidc

key-authentication-oidc-issuer = Aussteller
    .help = Die URL des Anbieters, genau wie in seinen Tokens.
key-authentication-oidc-ca_file = CAs des Anbieters
    .help = Eine PEM-Datei. Standard sind die CAs des Systems.
key-authentication-oidc-client_id = Client-ID
    .help = Vestas Name beim Anbieter.
key-authentication-oidc-client_secret = Client-Geheimnis
    .help = Nötig für die Token-Prüfung und die Anmeldung an der Konsole.
key-authentication-oidc-client_secret_file = Datei mit dem Client-Geheimnis
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-authentication-oidc-audiences = Akzeptierte Zielgruppen
    .help = Ein Token muss eine davon nennen. Wenn leer, gilt die Client-ID.
key-authentication-oidc-introspect = Jedes Token beim Anbieter prüfen
    .help = Ein widerrufenes Token wird dann sofort abgelehnt.
key-authentication-oidc-required_scope = Erforderlicher Scope
    .help = Zugriffstokens müssen ihn haben, etwa `xmpp`.
key-authentication-oidc-scopes = Angeforderte Scopes
    .help = Die Konsole fordert sie bei der Anmeldung an.
key-authentication-oidc-accept_id_tokens = ID-Tokens akzeptieren
    .help = Wer das ID-Token eines Benutzers sieht, kann sich dann als dieser anmelden.
key-authentication-oidc-required_claims = Erforderliche Claims
    .help = Jeder Benutzer muss sie haben. Bei Google schließt `hd=example.com` private Konten aus.
key-authentication-oidc-client_scopes = Scopes für Chat-Clients
    .help = Ein Client ohne Token soll sie anfordern.
key-authentication-oidc-subject_claim = Claim der Benutzer-ID
    .help = Nötig, wenn sich `sub` zwischen den Tokens eines Benutzers unterscheidet, außer bei Okta und Entra ID.
key-authentication-oidc-username_claim = Claim des Benutzernamens
    .help = Wählen Sie einen, den Benutzer nicht ändern können.
key-authentication-oidc-username_domain = Domain in Benutzernamen
    .help = Ein Name mit @ muss darauf enden. Standard ist die Chat-Domain.
key-authentication-oidc-groups_claim = Claim der Gruppen
    .help = Ein Punkt wählt einen verschachtelten Claim, wie in `realm_access.roles`.
key-authentication-oidc-allowed_groups = Gruppen, die sich anmelden dürfen
    .help = Wenn leer, dürfen es alle Benutzer des Anbieters.
key-authentication-oidc-timeout = Zeitlimit des Anbieters
    .help = Für jede Anfrage.

## authentication.ldap.roles, authentication.oidc.roles

key-authentication-ldap-roles-administrator = Gruppen der Administratoren
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.
key-authentication-oidc-roles-administrator = Gruppen der Administratoren
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.
key-authentication-ldap-roles-operator = Gruppen der Operatoren
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.
key-authentication-oidc-roles-operator = Gruppen der Operatoren
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.
key-authentication-ldap-roles-user_manager = Gruppen der Benutzerverwalter
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.
key-authentication-oidc-roles-user_manager = Gruppen der Benutzerverwalter
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.
key-authentication-ldap-roles-viewer = Gruppen der Betrachter
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.
key-authentication-oidc-roles-viewer = Gruppen der Betrachter
    .help = Ihre Mitglieder haben diese Rolle in der Konsole.

## federation

key-federation-allow = Erlaubte Server
    .help = Wenn nicht leer, sind nur diese Domains erreichbar. Subdomains sind eingeschlossen.
    .words = server to server whitelist, S2S, xmpp.server.permission
key-federation-deny = Gesperrte Server
    .help = Diese Domains sind nie erreichbar. Subdomains sind eingeschlossen.
    .words = server to server blacklist, S2S
key-federation-dialback = Server ohne gültiges Zertifikat annehmen
    .help = Sie werden per Dialback geprüft. Wer das DNS kontrolliert, kann sich dann als sie ausgeben.
    .words = self-signed, xmpp.server.dialback.enabled
key-federation-dialback_domains = Server, die kein gültiges Zertifikat brauchen
    .help = Sie dürfen immer Dialback nutzen. Subdomains sind eingeschlossen.
key-federation-certificate_domains = Server, die immer ein gültiges Zertifikat brauchen
    .help = Sie dürfen nie Dialback nutzen. Subdomains sind eingeschlossen.
key-federation-starttls = Server-Ports (STARTTLS)
    .help = Meist `:5269`. Ohne Server-Port ist die Föderation aus.
key-federation-trusted_proxies = Vertraute Proxys
    .help = Rechner in diesen Bereichen können jede Client-Adresse angeben. Ohne Angabe gelten die vertrauten Load Balancer der Client-Ports.
key-federation-direct_tls = Server-Ports (direktes TLS)
    .help = Meist `:5270`.
key-federation-ca = Weitere vertraute CAs
    .help = PEM-Dateien, zusätzlich zu den CAs des Systems.
    .words = truststore
key-federation-routes = Feste Routen
    .help = Diese Adressen ersetzen das DNS für ihre Domains.
    .words = dnsutil.dnsOverride
key-federation-private_ranges = Private Netze für Server
    .help = Das DNS darf in diese privaten Adressbereiche führen.
key-federation-stanza = Maximale Stanza-Größe von Servern
    .help = Gilt auch für Komponenten.
key-federation-stanzas_per_second = Stanzas pro Sekunde und Serververbindung
    .help = Darüber liest der Server langsamer.
key-federation-bytes_per_second = Daten pro Sekunde und Serververbindung
    .help = Darüber liest der Server langsamer.
key-federation-queue_timeout = Auf unerreichbare Server warten
    .help = Danach erhält der Absender einen Fehler.
key-federation-queue_messages = Wartende Nachrichten pro Server
    .help = Ein Absender kann die Hälfte belegen.
key-federation-queue_size = Warteschlangengröße pro Server
    .help = Ein Absender kann die Hälfte belegen.
key-federation-idle_timeout = Untätige Serververbindungen schließen nach
    .help = Sie werden bei Bedarf neu geöffnet.
    .words = xmpp.server.idle

## files

key-files-directory = Verzeichnis für Dateien
    .help = Im Cluster müssen es alle Verbindungsmanager teilen. Ein Einzelserver nutzt sonst sein Datenverzeichnis.
key-files-s3_bucket = S3-Bucket
    .help = Speichert die Dateien statt eines Verzeichnisses. Nichts anderes darf ihn nutzen.
key-files-s3_endpoint = S3-Server
    .help = Standard ist der von Amazon.
key-files-s3_virtual_hosted = Bucket im Hostnamen
    .help = Für Anbieter, die den Namen des Buckets im Pfad ablehnen.
key-files-s3_ca = CA des S3-Servers
    .help = Eine PEM-Datei, falls eine private CA das Zertifikat des Servers ausgestellt hat.
key-files-s3_region = S3-Region
    .help = Der Standort des Buckets.
key-files-s3_access_key_id = S3-Zugriffsschlüssel
    .help = Standardmäßig liefert ihn die Umgebung oder die Rolle der Maschine.
key-files-s3_secret_file = Datei mit dem S3-Geheimnis
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-files-sweep_interval = Abgelaufene Dateien löschen alle
    .help = Ihre Links werden schon beim Ablauf ungültig.

## proxy

key-proxy-enabled = Proxy für Dateiübertragungen anbieten
    .help = Clients senden einander darüber Dateien (SOCKS5).
    .words = xmpp.proxy.enabled
key-proxy-listen = Proxy-Ports
    .help = Die Adressen, an denen der Proxy lauscht.
    .words = 7777
key-proxy-trusted_proxies = Vertraute Proxys
    .help = Rechner in diesen Bereichen können jede Client-Adresse angeben. Ohne Angabe gelten die vertrauten Load Balancer der Client-Ports.
key-proxy-public_host = Öffentlicher Name des Proxys
    .help = Standard ist die erste Domain.
    .words = xmpp.proxy.externalip
key-proxy-public_port = Öffentlicher Port des Proxys
    .help = Standard ist der erste Proxy-Port.

## web

key-web-http = Web-Ports (HTTP)
    .help = Nur für einen Proxy mit TLS freigeben. Ein Einzelserver nutzt standardmäßig `127.0.0.1:7070`.
    .words = HTTP binding, BOSH, WebSocket, httpbind.port.plain
key-web-https = Web-Ports (HTTPS)
    .help = Ein Einzelserver nutzt standardmäßig `127.0.0.1:7443`.
    .words = HTTP binding, BOSH, WebSocket, httpbind.port.secure
key-web-public_url = Öffentliche Webadresse
    .help = Links zu Dateien und Kontoseiten beginnen damit.
key-web-public_ips = Öffentliche IP-Adressen
    .help = Geeignete Clients verbinden sich damit ohne SRV-Einträge.
key-web-certificate = Web-Zertifikat
    .help = Eine PEM-Datei, nötig, wenn die öffentliche Adresse keine Chat-Domain ist.
key-web-key = Schlüssel des Web-Zertifikats
    .help = Eine PEM-Datei mit dem privaten Schlüssel.
key-web-origins = Erlaubte Websites
    .help = Ihre Seiten dürfen WebSocket und BOSH nutzen. `*` steht für alle.
    .words = CORS
key-web-trusted_proxies = Vertraute Proxys
    .help = Rechner in diesen Bereichen können jede Client-Adresse angeben. Ohne Angabe gelten die vertrauten Load Balancer der Client-Ports.
key-web-chat = Chat-Seite anbieten
    .help = Benutzer chatten im Browser unter `/chat/`.
    .words = inVerse, web client
key-web-chat_directory = Verzeichnis der Chat-Seite
    .help = `vesta chat-page install` füllt es.

## console

key-console-enabled = Konsole bereitstellen
    .help = Stellt auch die REST-APIs bereit.
key-console-trusted_proxies = Vertraute Proxys
    .help = Rechner in diesen Bereichen können jede Client-Adresse angeben. Ohne Angabe gelten die vertrauten Load Balancer der Client-Ports.
key-console-allowed_networks = Erlaubte Netze der Konsole
    .help = Gibt es Einträge, antworten Konsole und REST-APIs nur diesen Adressbereichen.
    .words = adminConsole.access.ip-allowlist
key-console-blocked_networks = Gesperrte Netze der Konsole
    .help = Konsole und REST-APIs weisen diese Adressbereiche ab.
    .words = adminConsole.access.ip-blocklist
key-console-http = Konsolen-Port (HTTP)
    .help = Ein Einzelserver nutzt standardmäßig `127.0.0.1:9090`.
    .words = adminConsole.port
key-console-https = Konsolen-Port (HTTPS)
    .help = Für den Zugriff von anderen Rechnern, etwa `:9443`.
    .words = adminConsole.securePort, 9091
key-console-certificate = Zertifikat der Konsole
    .help = Eine PEM-Datei. Standard sind die Zertifikate der Domains.
key-console-key = Schlüssel des Konsolenzertifikats
    .help = Eine PEM-Datei mit dem privaten Schlüssel.
key-console-public_url = Öffentliche Adresse der Konsole
    .help = Eine `http://`-Adresse erlaubt Anmeldungen ohne TLS.
key-console-openfire_secret_file = Datei mit dem Openfire-API-Geheimnis
    .help = Skripte für Openfires REST-API können ihr Geheimnis behalten.
    .words = plugin.restapi.secret
key-console-openfire_userservice = Openfires User Service anbieten
    .help = Er nimmt Passwörter in URLs an, die Proxys protokollieren können.

## administration

key-administration-http = Port für Statusprüfungen und Metriken
    .help = Er hat keine Anmeldung und sollte privat bleiben.
    .words = Prometheus
key-administration-grpc = Port für Fernbefehle
    .help = Hier nimmt ein Einzelserver `vesta ctl` von anderen Rechnern an.
key-administration-first_admin = Erster Administrator
    .help = Dieses Konto wird einmal angelegt.
key-administration-first_admin_password_file = Datei mit dem Passwort des ersten Administrators
    .help = Die Datei kann gelöscht werden, sobald das Konto existiert.
key-administration-admins = Feste Administratoren
    .help = Sie verwalten alle Domains.
    .words = admin.authorizedJIDs
key-administration-audit_retention = Audit-Protokoll aufbewahren für
    .help = Ohne Wert bleiben Einträge unbegrenzt erhalten.
key-administration-login_history_retention = Anmeldeverlauf aufbewahren für
    .help = Er enthält IP-Adressen. 0 schaltet ihn aus und löscht ihn.
key-administration-probe_password_file = Datei mit dem Passwort der Sonde
    .help = Der Server legt damit ein Konto an, das Anmeldung und Zustellung überwacht.
key-administration-dns_servers = DNS-Server für die DNS-Prüfung
    .help = Nötig, wenn dieses Netz andere Einträge sieht als die Clients.

## acme

key-acme-enabled = Zertifikate automatisch bestellen
    .help = Für jede Domain ohne eigenes. Damit gelten die Bedingungen des Ausstellers.
    .words = Let's Encrypt, letsencrypt
key-acme-directory = ACME-Server
    .help = Die URL seines Verzeichnisses.
key-acme-email = ACME-Kontakt
    .help = Der Aussteller schreibt an diese E-Mail-Adresse.
key-acme-http = Ports für ACME-Prüfungen
    .help = Port 80 jeder Domain muss hierher oder zum Web-Zugang führen.
key-acme-ca = CA des ACME-Servers
    .help = Eine PEM-Datei. Standard sind die CAs des Systems.
key-acme-eab_key_id = Schlüssel-ID der Kontobindung
    .help = Manche CAs verlangen eine externe Kontobindung (EAB) und vergeben diese ID mit einem Schlüssel.
key-acme-eab_key_file = Datei mit dem Schlüssel der Kontobindung
    .help = Der HMAC-Schlüssel der CA, in base64url.
key-acme-profile = Zertifikatsprofil
    .help = Etwa `shortlived`. Standardmäßig wählt die CA.

## clients

key-clients-starttls = Client-Ports (STARTTLS)
    .help = Die meisten Clients nutzen Port 5222.
    .words = C2S, xmpp.socket.plain.port
key-clients-direct_tls = Client-Ports (direktes TLS)
    .help = Von Beginn an verschlüsselt, meist auf Port 5223.
    .words = legacy SSL, xmpp.socket.ssl.port
key-clients-trusted_proxies = Vertraute Load Balancer
    .help = Rechner in diesen Bereichen können jede Client-Adresse angeben.
key-clients-require_tls = Verschlüsselung verlangen
    .help = Clients müssen vor der Anmeldung TLS nutzen.
    .words = STARTTLS policy, SSL
key-clients-certificate_reload_interval = Zertifikatsdateien prüfen alle
    .help = Geänderte Dateien werden ohne Neustart geladen.
key-clients-ack_timeout = Auf Bestätigung warten
    .help = Ein Client, der so lange schweigt, gilt als getrennt. 0 schaltet das ab.
key-clients-keepalive_interval = Untätige Clients prüfen nach
    .help = So werden tote Verbindungen erkannt.
    .words = xmpp.client.idle.ping
key-clients-tcp_user_timeout = Zeitlimit für unbestätigte Daten
    .help = Bei Überschreitung wird die Verbindung geschlossen.
key-clients-idle_timeout = Untätige Clients trennen nach
    .help = Ab den letzten Daten des Clients.
    .words = idle connections policy, xmpp.client.idle
key-clients-resume_timeout = Zeit zum Fortsetzen einer Sitzung
    .help = So lange bleibt ein getrennter Client online. 0 schaltet das Fortsetzen aus.
    .words = stream management
key-clients-push_resume_timeout = Zeit zum Fortsetzen mit Push
    .help = So lange bleibt der Client in seinen Räumen.
key-clients-resume_location = Adresse zum Fortsetzen
    .help = Ohne Wert verbinden sich Clients wie gewohnt.
key-clients-leader_timeout = Auf den Leader eines Shards warten
    .help = Danach sollen sich seine Clients anderswo verbinden.
key-clients-drain_timeout = Dauer des Leerens
    .help = In dieser Zeit gibt ein stoppender Verbindungsmanager seine Clients ab.
key-clients-drain_delay = Verzögerung vor dem Leeren
    .help = Gibt dem Load Balancer Zeit, es zu bemerken.

## rebalancing

key-rebalancing-enabled = Sitzungen auf neue Verbindungsmanager verteilen
    .help = Erfordert einen Load Balancer ohne Affinität.
key-rebalancing-tolerance_percent = Toleranz der Umverteilung
    .help = Um wie viel Prozent die Sitzungen eines Verbindungsmanagers über dem Mittel liegen dürfen.
key-rebalancing-sessions_per_second = Verschobene Sitzungen pro Sekunde
    .help = Die Obergrenze je Verbindungsmanager.
key-rebalancing-delay = Verzögerung vor der Umverteilung
    .help = So lange muss der Cluster störungsfrei und unverändert sein.

## limits

key-limits-exempt = Netze ohne Grenzen
    .help = Für sie gelten weder Grenzen pro Adresse noch Sperren.
key-limits-stanza_before_login = Maximale Stanza-Größe vor der Anmeldung
    .help = Bei Überschreitung wird die Verbindung geschlossen.
key-limits-stanza = Maximale Stanza-Größe
    .help = Bei Überschreitung wird die Verbindung geschlossen.
    .words = message size, packet size
key-limits-login_timeout = Zeit für die Anmeldung
    .help = Bei Überschreitung wird die Verbindung geschlossen.
key-limits-handshake_timeout = Zeit für den TLS-Handshake
    .help = Manche Clients fragen dabei nach dem Zertifikat.
key-limits-concurrent_logins = Gleichzeitige Anmeldungen
    .help = Pro Verbindungsmanager. Weitere Anmeldungen warten.
key-limits-login_stanzas = Laufende Anmeldearbeit
    .help = Obergrenze in Stanzas pro Thread. Weniger schützt vor Verzögerungen, mehr beschleunigt Anmeldungen.
key-limits-login_queue_timeout = Längste Wartezeit bei der Anmeldung
    .help = Wer länger warten müsste, soll es später erneut versuchen.
key-limits-logins_per_second = Anmeldungen pro Sekunde
    .help = Pro Verbindungsmanager. Weitere Anmeldungen warten.
key-limits-memory = Speichergrenze
    .help = Ab 90 % werden neue Clients abgewiesen. 0 steht für die Grenze des Containers.
key-limits-connections = Verbindungen pro Knoten
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-limits-connections_per_address = Verbindungen pro IP-Adresse
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-limits-connections_per_second = Neue Verbindungen pro Sekunde und IP-Adresse
    .help = Kurzzeitig zehnmal so viele. Dateiübertragungen zählen mit.
key-limits-stanzas_per_second = Stanzas pro Sekunde und Client
    .help = Darüber liest der Server langsamer.
    .words = rate limit
key-limits-bytes_per_second = Daten pro Sekunde und Client
    .help = Darüber liest der Server langsamer.
    .words = rate limit
key-limits-login_attempts = Anmeldeversuche pro Verbindung
    .help = Bei Überschreitung wird die Verbindung geschlossen.
key-limits-failed_logins = Fehlversuche bis zur IP-Sperre
    .help = Innerhalb von zehn Minuten. Konten werden dadurch nie gesperrt.
    .words = lockout, brute force
key-limits-ban_duration = Dauer einer IP-Sperre
    .help = Für Sperren nach Fehlversuchen.
key-limits-registrations_per_hour = Registrierungen pro Stunde und IP-Adresse
    .help = An jedem Verbindungsmanager. 0 bedeutet unbegrenzt.
key-limits-limit_loopback_registrations = Registrierungen von diesem Rechner begrenzen
    .help = Die Stundengrenze gilt dann auch für Loopback-Adressen.
key-limits-send_buffer = Warteschlange für langsame Clients
    .help = Bei Überschreitung wird die Verbindung geschlossen.
key-limits-roster_items = Kontakte pro Benutzer
    .help = Was diese Grenze überschreitet, wird abgelehnt.

## components

key-components-listen = Ports für Komponenten
    .help = Sie haben kein TLS und sollten privat bleiben.
    .words = 5275
key-components-trusted_proxies = Vertraute Proxys
    .help = Rechner in diesen Bereichen können jede Client-Adresse angeben. Ohne Angabe gelten die vertrauten Load Balancer der Client-Ports.
key-components-direct_tls = Ports für Komponenten (direktes TLS)
    .help = Für Komponenten auf anderen Rechnern.
key-components-external = Externe Komponenten
    .help = Die Gateways und Bots, die sich verbinden dürfen.

## plugins

key-plugins-private_ranges = Private Netze für Webhooks
    .help = Webhooks dürfen in diese privaten Adressbereiche gehen.
key-plugins-ca_file = CAs für Plug-ins und Webhooks
    .help = Eine PEM-Datei. Standard sind die CAs des Systems.
key-plugins-grpc = Plug-ins in der Datei
    .help = In der Konsole lassen sich weitere hinzufügen.
key-plugins-webhooks = Webhooks in der Datei
    .help = In der Konsole lassen sich weitere hinzufügen.
key-plugins-rules = Filterregeln in der Datei
    .help = In der Konsole lassen sich weitere hinzufügen.

## bridges

key-bridges-irc = IRC-Bridges
    .help = Sie verbinden Räume mit IRC-Kanälen.
key-bridges-mqtt = MQTT-Bridges
    .help = Sie verbinden Räume, Knoten und Chats mit MQTT-Topics.
key-bridges-matrix = Matrix-Bridges
    .help = Sie verbinden Räume mit Matrix-Räumen.

## telemetry

key-telemetry-log = Log-Stufe
    .help = Gilt in Sekunden für alle Knoten. Die Fehlersuche schreibt viele Zeilen.
    .words = log.debug.enabled
    .error = Fehler
    .warn = Warnungen
    .info = Informationen
    .debug = Fehlersuche
key-telemetry-format = Log-Format
    .help = JSON eignet sich für Log-Sammler.
    .human = Text
    .json = JSON
key-telemetry-otlp = OpenTelemetry-Collector
    .help = Dorthin gehen Traces, Metriken und Logs. `OTEL_*`-Variablen haben Vorrang.
key-telemetry-protocol = Protokoll des Collectors
    .help = Standard ist HTTP für Port 4318, sonst gRPC.
key-telemetry-headers = Header für den Collector
    .help = Bei jeder Anfrage gesendet, etwa ein API-Schlüssel.
key-telemetry-headers_file = Datei mit Collector-Headern
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-telemetry-metrics_interval = Metriken exportieren alle
    .help = Höchstens einmal pro Sekunde.
key-telemetry-trace_ratio = Anteil verfolgter Nachrichten
    .help = Von 0 bis 1. Langsame und fehlgeschlagene werden immer verfolgt.
key-telemetry-trace_slow_after = Als langsam werten nach
    .help = Langsamere Nachrichten und Anmeldungen werden verfolgt.
key-telemetry-traces_per_second = Traces pro Sekunde
    .help = Die Grenze pro Knoten für jede Art von Trace.

## Top level

key-name = Knotenname
    .help = Standard ist der Name im Zertifikat oder der Rechnername.
key-threads = Arbeits-Threads
    .help = 0 steht für einen pro Kern.
key-auto_reload = Datei bei Änderungen neu laden
    .help = Wie bei SIGHUP, innerhalb von fünf Sekunden.
key-hosts = Domains in der Datei
    .help = In der Konsole lassen sich weitere hinzufügen.
    .words = xmpp.domain

## storage

key-storage-url = Datenbank
    .help = SQLite für einen Einzelserver oder eine PostgreSQL-URL. Eine Datei mit der URL ersetzt diesen Wert.
    .words = JDBC
key-storage-url_file = Datei mit der Datenbank-URL
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-storage-password_file = Datei mit dem Datenbankpasswort
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-storage-pool_mode = Modus des Verbindungspoolers
    .help = Hinter PgBouncer im Transaktionsmodus ist „transaction“ nötig.
key-storage-secrets_key_file = Datei mit dem Schlüssel der gespeicherten Geheimnisse
    .help = Jeder Router braucht denselben Schlüssel.
key-storage-replica_url = URL der Lesereplikate
    .help = Standby-Server für Archivsuche, Statistiken und Exporte.
key-storage-replica_url_file = Datei mit der URL der Lesereplikate
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-storage-pool_size = Datenbankverbindungen
    .help = Pro Router, neben zwei zum Schreiben. Ab 12 Threads dient bis zu ein Drittel davon ebenfalls dem Schreiben.
key-storage-connect_timeout = Zeitlimit der Datenbankverbindung
    .help = Für einen Versuch.
key-storage-retry_timeout = Bei Ausfall wiederholen für
    .help = Danach schlagen Vorgänge fehl, bis die Datenbank zurück ist.
key-storage-search_index = Volltextindex
    .help = Nötig für die Wortsuche im Archiv. Er kostet Platz und Zeit.
key-storage-exact_retention = Abgelaufene Nachrichten sofort löschen
    .help = Sonst bleiben sie in PostgreSQL verborgen, bis ihre Partition gelöscht wird.
key-storage-cache_size = Cache-Größe
    .help = Speicher pro Router für Daten abwesender Benutzer.
    .words = cache summary
key-storage-worker_pool_size = Verbindungen zu jedem Citus-Worker
    .help = Pro Router, zum Lesen. Das Schreiben nutzt eine weitere. Bei 0 verbinden sich Router nur mit dem Koordinator.

## redis

key-redis-url = Redis-Server
    .help = Verbindungsmanager teilen darüber Grenzen und Sperren.
key-redis-url_file = Datei mit der Redis-URL
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-redis-password_file = Datei mit dem Redis-Passwort
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.

## cluster

key-cluster-listen = Cluster-Port
    .help = Hier wartet ein Router auf andere Knoten.
key-cluster-join = Router für den Beitritt
    .help = Ein Knoten erfährt vom ersten erreichten die übrigen.
    .words = clustering, Hazelcast
key-cluster-address = Adresse dieses Routers
    .help = Dort erreichen ihn andere Knoten. Standard sind sein Name und der Cluster-Port.
key-cluster-zone = Verfügbarkeitszone
    .help = Die Replikate eines Shards werden auf Zonen verteilt.
key-cluster-rejoin = Nach Entfernung neu beitreten
    .help = Ein entfernter Router löscht seine Raft-Daten und tritt neu bei.
key-cluster-auto_recover = Automatisch wiederherstellen
    .help = Gehen alle Router verloren, bilden neue einen Cluster auf derselben Datenbank.
key-cluster-shards = Shards
    .help = Die Anzahl für einen neuen Cluster. 0 bedeutet 256. Ein Einzelserver ignoriert den Wert.
key-cluster-auto_reshard = Shards automatisch neu aufteilen
    .help = Übernimmt eine geänderte Anzahl der Shards, sobald alle Router sie haben. Alle Sitzungen enden.
key-cluster-manager_timeout = Auf Verbindungsmanager warten
    .help = Nach dieser Zeit ohne Verbindung gilt er als verloren.
key-cluster-router_replacement_timeout = Unerreichbaren Router ersetzen nach
    .help = Seine Shards erhalten neue Replikate, wenn drei Router bleiben. 0 schaltet das ab.
key-cluster-evict_slow_router = Langsamen Router entlasten
    .help = Ein Router, der viel langsamer als die anderen ist, gibt die Führung seiner Shards ab, bis er sich erholt.
key-cluster-shard_recovery_timeout = Shard ohne Leader wiederherstellen nach
    .help = Er startet aus den übrigen Replikaten. Das sollte länger als ein Neustart sein.
key-cluster-machine = Maschine
    .help = Der Status warnt, wenn sich Knoten eine teilen.
key-cluster-finalize_after = Aktualisierung abschließen nach
    .help = Gezählt ab der Aktualisierung des letzten Routers. Bis dahin lassen sich die Router zurücksetzen.
key-cluster-hold_feature_level = Funktionsstufe halten
    .help = Eine Aktualisierung wird nur von Hand abgeschlossen.
key-cluster-decommission_timeout = Zeit zur Übergabe der Shards
    .help = So lange läuft ein Router weiter, der entfernt wird.
key-cluster-ca = Cluster-CA
    .help = Eine PEM-Datei mit dem Aussteller der Knotenzertifikate.
key-cluster-certificate = Knotenzertifikat
    .help = Eine PEM-Datei, mit der sich dieser Knoten ausweist.
key-cluster-key = Schlüssel des Knotenzertifikats
    .help = Eine PEM-Datei mit dem privaten Schlüssel.
key-cluster-insecure_plain_text = Kein TLS zwischen Knoten
    .help = Schaltet auch ihre Authentifizierung aus. Nur für Entwicklung oder ein Service Mesh.

## kubernetes

key-kubernetes-statefulset = StatefulSet der Router
    .help = Seine Replikatzahl bestimmt die Clustergröße.
key-kubernetes-node = Kubernetes-Knoten
    .help = Sein Label liefert die Zone, falls keine gesetzt ist.
key-kubernetes-pod_deletion_cost = Leersten Pod zuerst entfernen
    .help = Verbindungsmanager melden Kubernetes die Zahl ihrer Clients.

## account_pages

key-account_pages-enabled = Kontoseiten anbieten
    .help = Benutzer verwalten unter `/account/` ihr Konto, nehmen Einladungen an und setzen Passwörter zurück.
key-account_pages-name = Name Ihres Dienstes
    .help = Erscheint auf den Kontoseiten und in E-Mails. Standard ist die Domain.
    .words = branding
key-account_pages-logo = Logo
    .help = Eine SVG-, PNG-, JPEG- oder WebP-Datei bis 256 KiB.
    .words = branding
key-account_pages-reset_link_lifetime = Links zum Zurücksetzen verfallen nach
    .help = Ein Passwort-Link in einer E-Mail gilt höchstens eine Stunde.

## smtp

key-smtp-host = Mailserver
    .help = Damit können Benutzer ein vergessenes Passwort per E-Mail zurücksetzen.
    .words = email settings, mail.smtp.host
key-smtp-port = Port des Mailservers
    .help = Standard ist 587 für STARTTLS, 465 für TLS, sonst 25.
    .words = mail.smtp.port
key-smtp-security = Mail-Verschlüsselung
    .help = Klartext eignet sich nur für ein Relay auf demselben Rechner.
    .words = mail.smtp.ssl
    .starttls = STARTTLS
    .tls = TLS
    .none = Klartext
key-smtp-from = Absender der E-Mails
    .help = Benutzer sehen diesen Namen und diese Adresse.
key-smtp-username = Benutzername beim Mailserver
    .help = Nötig, wenn der Server eine Anmeldung verlangt.
key-smtp-password = Mail-Passwort
    .help = Nur mit einem Benutzernamen nötig.
key-smtp-password_file = Datei mit dem Mail-Passwort
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-smtp-ca = CA des Mailservers
    .help = Eine PEM-Datei. Standard sind die CAs des Systems.
key-smtp-oauth-token_url = OAuth-Token-URL
    .help = Für Microsoft 365 und Gmail. Das Mail-Passwort ist dann das Client-Geheimnis.
    .words = XOAUTH2, Office 365, Exchange
key-smtp-oauth-client_id = OAuth-Client-ID
    .help = Aus der Registrierung der Anwendung.
key-smtp-oauth-scope = OAuth-Scope
    .help = Für Microsoft 365 und Gmail leer lassen.
key-smtp-oauth-refresh_token_file = Datei mit dem Refresh-Token
    .help = Gmail braucht eines.

## push

key-push-apps = Push-Apps
    .help = Ihre eigenen Apps mit ihren Schlüsseln für APNs, FCM und Web Push.
key-push-allow_private = Private Adressen für Web Push
    .help = Jeder Benutzer kann den Server Anfragen an diese Bereiche senden lassen.
key-push-queue_notifications = Wartende Benachrichtigungen
    .help = Pro App, Anbieter und Router. Eine volle Warteschlange verwirft die älteste.
key-push-queue_size = Speicher für wartende Benachrichtigungen
    .help = { key-push-queue_notifications.help }

## authentication.jwt

key-authentication-jwt-secret = Gemeinsamer Schlüssel
    .help = Mindestens 32 Bytes, für HS256, HS384 und HS512.
key-authentication-jwt-secret_file = Datei mit gemeinsamen Schlüsseln
    .help = Ein Schlüssel pro Zeile. Eine Änderung braucht keinen Neustart.
key-authentication-jwt-key_file = Datei mit öffentlichen Schlüsseln
    .help = JWKS, JWK oder PEM. Eine Änderung braucht keinen Neustart.
key-authentication-jwt-jwks_url = URL des Schlüsselsatzes
    .help = Die HTTPS-Adresse der öffentlichen Schlüssel der App (JWKS).
key-authentication-jwt-ca_file = CAs der Schlüsselsatz-URL
    .help = { key-authentication-oidc-ca_file.help }
key-authentication-jwt-timeout = Zeitlimit für den Schlüsselsatz
    .help = { key-authentication-oidc-timeout.help }
key-authentication-jwt-issuer = { key-authentication-oidc-issuer }
    .help = Wenn gesetzt, muss `iss` im Token genau so lauten.
key-authentication-jwt-audiences = { key-authentication-oidc-audiences }
    .help = Ein Token muss eine davon nennen. Wenn leer, muss es die Chat-Domain nennen.
key-authentication-jwt-require_audience = Tokens ohne Zielgruppe ablehnen
    .help = Nur ausschalten, wenn die Schlüssel ausschließlich Tokens dieser Domain signieren.
key-authentication-jwt-required_claims = { key-authentication-oidc-required_claims }
    .help = Jedes Token muss sie enthalten, etwa `chat=true`.
key-authentication-jwt-username_claim = { key-authentication-oidc-username_claim }
    .help = { key-authentication-oidc-username_claim.help }
key-authentication-jwt-username_domain = { key-authentication-oidc-username_domain }
    .help = { key-authentication-oidc-username_domain.help }
