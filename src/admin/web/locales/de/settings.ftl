### Machine-translated from English.

settings =
    .search = Einstellung suchen
    .all-topics = Alle Themen
    .all-domains = Für alle Domains ohne eigenen Wert.
    .one-domain = Änderungen gelten nur für { $domain }.
    .only-global = Für alle Domains ändern
    .overridden = Diese Domains verwenden stattdessen einen eigenen Wert:
    .more-domains = und { $count } weitere
    .not-for-domain = Diese Einstellungen gelten für den ganzen Server und erfordern eine Rolle für alle Domains.
    .file = Um eine Einstellung der Konfigurationsdatei zu ändern, bearbeiten Sie ihren Schlüssel dort oder in der Umgebung und starten Sie neu. Diese Seite zeigt die Werte, mit denen dieser Knoten gestartet ist.
    .conflict = Die gespeicherten Einstellungen lassen sich nicht anwenden, daher gelten die Werte hier möglicherweise nicht. { $cause }
    .related = Siehe auch:
setting-update = Einstellungen ändern
setting-set = Einstellung ändern
setting-reset = Einstellung zurücksetzen
setting-source =
    .default = Standard
    .inherited = Für alle Domains gesetzt
    .domain = Für diese Domain gesetzt
    .database = Geändert
    .file = In der Datei oder Umgebung gesetzt
    .file-only = Standard · nur per Datei
settings-reset =
    .default = Auf Standard zurücksetzen
    .inherited = Wert für alle Domains verwenden
    .unused = Ungenutzten gespeicherten Wert löschen
settings-value =
    .true = Ein
    .false = Aus
    .hidden = Gesetzt, aber verborgen
    .kept = Gespeichert. Zum Ersetzen neu eingeben.
settings-unit = Einheit
    .B = Bytes
    .s = Sekunden
    .min = Minuten
    .h = Stunden
    .d = Tage
settings-amount =
    .s = { $count } { $count ->
        [one] Sekunde
       *[other] Sekunden
    }
    .min = { $count } { $count ->
        [one] Minute
       *[other] Minuten
    }
    .h = { $count } { $count ->
        [one] Stunde
       *[other] Stunden
    }
    .d = { $count } { $count ->
        [one] Tag
       *[other] Tage
    }

## Topics

settings-topic-registration = Registrierung und Passwörter
    .help = Selbstregistrierung, Passwortregeln und Einladungen
settings-topic-login = Anmeldung und Sicherheit
    .help = Anmeldeverfahren, Verschlüsselung und Fehlversuche
settings-topic-messages = Nachrichten
    .help = Nachricht des Tages, Offline-Nachrichten und Push
settings-topic-archive = Archivierung
    .help = Was archiviert wird und wie lange
settings-topic-rooms = Gruppenchat
    .help = Wer Räume anlegt und verwaltet, und ihre Grenzen
settings-topic-upload = Dateiübertragung
    .help = Upload-Größen, Kontingente, Speicher und Proxy
settings-topic-calls = Anrufe
    .help = STUN- und TURN-Server für Audio und Video
settings-topic-contacts = Kontakte und Profile
    .help = Kontaktlisten, Benutzersuche und private Daten
settings-topic-privacy = Spam und Blockieren
    .help = Fremde, Meldungen und gesperrte Adressen
settings-topic-federation = Föderation
    .help = Server zu Server: wer sich wie verbinden darf
settings-topic-web = Web und E-Mail
    .help = HTTP-Bindung, Kontoseiten, E-Mail, Konsole und ACME
settings-topic-connections = Client-Verbindungen
    .help = Ports, Zeitlimits und Ratenbegrenzung
settings-topic-ldap = LDAP-Verzeichnis
    .help = Alle Verzeichnisoptionen, Rollen und Profilfelder
settings-topic-oidc = OpenID Connect
    .help = Alle Optionen und Rollen für Single Sign-on
settings-topic-apps = { menu-page-apps }
    .help = Nativer Push, Raum-Abonnements, Posteingang, App-Tokens und das Backend
settings-topic-pubsub = Publish-Subscribe
    .help = Der Pubsub-Dienst und persönliche Knoten
settings-topic-information = Öffentliche Angaben
    .help = Kontaktadressen und Auskünfte des Servers
settings-topic-integrations = Komponenten und Plug-ins
    .help = Externe Komponenten, Webhooks, Bridges und Erweiterungen
settings-topic-logging = Logs und Monitoring
    .help = Log-Stufe, Metriken und Traces
settings-topic-system = Datenbank und Cluster
    .help = Dieser Knoten, PostgreSQL, Redis und Kubernetes
settings-topic-changed = Geänderte Einstellungen
    .help = Alles, was hier oder in der Datei gesetzt wurde

## Sections

settings-section-sign-up = Selbstregistrierung
settings-section-passwords = Passwörter
settings-section-invitations = Einladungen
settings-section-login = Anmeldung
settings-section-kerberos = Kerberos
settings-section-encryption = Verschlüsselung
settings-section-failed-logins = Fehlgeschlagene Anmeldungen
settings-section-announcements = Ankündigungen
settings-section-offline = Offline-Nachrichten
settings-section-devices = Mehrere Geräte
settings-section-push = Push-Benachrichtigungen
settings-section-archive = Nachrichtenarchiv
settings-section-audit = Audit-Protokoll
settings-section-rooms = Räume
settings-section-room-limits = Grenzen in Räumen
settings-section-upload = Datei-Upload
settings-section-files = Dateispeicher
settings-section-proxy = Proxy für Dateiübertragungen
settings-section-calls = STUN und TURN
settings-section-rosters = Kontaktlisten
settings-section-profiles = Profile und private Daten
settings-section-spam = Spamschutz
settings-section-access-lists = Zugriffslisten
settings-section-account-limits = Limits einzelner Konten
settings-section-peers = Andere Server
settings-section-server-connections = Verbindungen von Server zu Server
settings-section-web = Web-Zugang
settings-section-account-pages = Kontoseiten
settings-section-mail = E-Mail
settings-section-console = Verwaltungskonsole
settings-section-acme = Automatische Zertifikate (ACME)
settings-section-clients = Ports und Zeitlimits
settings-section-limits = Grenzen für Clients
settings-section-ldap = Verzeichnis
settings-section-ldap-roles = Rollen aus Verzeichnisgruppen
settings-section-ldap-profiles = Profilfelder
settings-section-oidc = Anbieter
settings-section-oidc-roles = Rollen aus Gruppen des Anbieters
settings-section-native-push = { apps-push }
settings-section-mucsub = { apps-mucsub }
settings-section-inbox = { apps-inbox }
settings-section-jwt = { apps-tokens }
settings-section-back-end = { apps-back_end }
settings-section-pubsub = Pubsub-Dienst
settings-section-pep = Persönliche Knoten (PEP)
settings-section-contact-addresses = Kontaktadressen
settings-section-discovery = Anfragen zum Server
settings-section-components = Externe Komponenten
settings-section-plugins = Plug-ins und Bridges
settings-section-extensions = Erweiterungen
settings-section-logging = Logs
settings-section-telemetry = Metriken und Traces
settings-section-node = Dieser Knoten
settings-section-database = Datenbank
settings-section-cluster = Cluster
settings-section-other = Sonstiges

## Messages of commands
