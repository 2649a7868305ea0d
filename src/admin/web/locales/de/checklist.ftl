### Machine-translated from English.

checklist = Checkliste zur Einrichtung
    .remaining = { $count ->
        [one] Noch 1 Schritt
       *[other] Noch { $count } Schritte
    }
    .complete = Abgeschlossen
checklist-state =
    .done = Erledigt
    .open = Offen
    .skipped = Übersprungen
    .unknown = Nicht geprüft
checklist-domain = Domain
    .done = Der Server betreibt { $domain }.
    .open = { $domain } eignet sich nur zum Ausprobieren.
checklist-dns = DNS
    .done = { $domain } hat die nötigen Einträge.
    .open = Für { $domain } fehlen Einträge.
    .blocked = Fügen Sie zuerst Ihre eigene Domain hinzu.
    .attention = DNS hat für { $domain } nicht geantwortet.
    .unknown = Die Einträge von { $domain } sind noch nicht geprüft.
    .next = { domain-dns }
checklist-certificate = Zertifikat
    .done = { $domain } hat ein gültiges Zertifikat.
    .open = Clients vertrauen dem Zertifikat von { $domain } nicht.
    .attention = Das Zertifikat von { $domain } muss erneuert werden.
    .unknown = Noch kein Knoten hat das Zertifikat von { $domain } gemeldet.
    .next = Zertifikat einrichten
checklist-upload = Datei-Upload
    .done = Benutzer von { $domain } können Dateien teilen.
    .open = Der Upload ist für { $domain } aus, oder es fehlt eine öffentliche Webadresse oder ein Speicher.
    .attention = Der Dateispeicher ist gestört.
    .next = Datei-Upload einrichten
checklist-federation = Föderation
    .done = Verbindungen mit anderen Servern sind eingeschaltet.
    .open = Benutzer erreichen niemanden auf anderen Servern.
    .next = Föderation einrichten
checklist-backup = Sicherung
    .done = Letzte Sicherung:
    .open = Es gibt noch keine Sicherung. Führen Sie regelmäßig `vesta backup VERZEICHNIS` auf dem Server aus.
    .attention = Führen Sie `vesta backup` erneut aus. Die letzte Sicherung ist über 30 Tage alt:
    .unknown = Führen Sie regelmäßig `vesta backup VERZEICHNIS` aus. Wenn Sie mit den Werkzeugen von PostgreSQL sichern, überspringen Sie diesen Schritt.
checklist-skip = Schritte überspringen
    .intro = Die Checkliste klappt zu, sobald jeder Schritt erledigt oder übersprungen ist.
checklist-skip-steps = Schritte, die dieser Server nicht braucht
    .domain = { checklist-domain }
    .dns = { checklist-dns }
    .certificate = { checklist-certificate }
    .upload = { checklist-upload }
    .federation = { checklist-federation }
    .backup = { checklist-backup }
