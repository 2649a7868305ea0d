## Settings

key-modules-external_services-enabled = Server für Anrufe anbieten
    .help = Clients brauchen sie für Anrufe durch Firewalls.
    .words = external service discovery, media proxy, Jingle
key-modules-external_services-services = STUN- und TURN-Server
    .help = Etwa `stun:turn.example.com` oder `turn:turn.example.com:3478`. TURN braucht das Geheimnis unten.
key-modules-external_services-secret = TURN-Geheimnis
    .help = Mit den TURN-Servern geteilt.
key-modules-external_services-secret_file = Datei mit dem TURN-Geheimnis
    .help = Hält das Geheimnis aus der Konfigurationsdatei heraus.
key-modules-external_services-credentials_seconds = TURN-Zugangsdaten verfallen nach
    .help = Clients fordern dann neue an.
