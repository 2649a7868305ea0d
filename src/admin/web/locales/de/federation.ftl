### Machine-translated from English.

federation-list = Server und Komponenten
    .empty = Es besteht keine Verbindung zu einem anderen Server oder einer Komponente.
    .peer = Server
    .local = Eigene Domain
    .status = Status
    .outgoing = Ausgehend
    .incoming = Eingehend
    .queued = Wartend
    .component = Komponente
    .settings = Föderationseinstellungen
federation-status =
    .connected = Verbunden
    .connecting = Verbindet
    .failing = Nicht erreichbar
    .idle = Inaktiv
federation-proof =
    .certificate = Zertifikat
    .dialback = Dialback
    .secret = Gemeinsames Geheimnis
federation-test = Verbindung testen
    .intro = Verbindet sich mit einem anderen Server und zeigt jeden Schritt. Das kann 25 Sekunden dauern.
    .result = Verbindung zu { $peer }
federation-test-peer = Domain des anderen Servers
federation-test-local = Verbinden von
federation-off = Die Föderation ist aus. Zum Einschalten setzen Sie `federation.starttls = [":5269"]` in der Konfigurationsdatei und starten neu.
