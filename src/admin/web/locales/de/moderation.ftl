### Machine-translated from English.

abuse = { menu-page-abuse }
    .time = { audit.time }
    .reported = Gemeldeter Benutzer
    .reason = { archive-form.reason }
    .by = Gemeldet von
    .text = Kommentar
    .block = Blockieren
    .empty = Es gibt keine Meldungen. Benutzer melden Spam und Missbrauch in ihren Chat-Clients.
abuse-reason =
    .spam = Spam
    .abuse = Missbrauch
bans = { menu-page-bans }
    .network = { ban-field-network }
    .until = Bis
    .source = Ursache
    .administrator = Von einem Administrator gesperrt
    .automatic = Zu viele fehlgeschlagene Anmeldungen
    .empty = Keine Adresse ist gesperrt.
ban-add = Adresse sperren
    .intro = Neue Verbindungen werden abgelehnt, offene bleiben. Eine IPv6-Adresse sperrt ihr /64-Netz.
ban-lift = Sperre aufheben
ban-field-network = IP-Adresse
ban-field-duration = Dauer
period-hours = { $count } { $count ->
        [one] Stunde
       *[other] Stunden
    }
period-days = { $count } { $count ->
        [one] Tag
       *[other] Tage
    }
block-lists = { menu-page-block-lists }
    .empty = Abonnieren Sie eine gemeinsame Sperrliste, um bekannte Spammer von Räumen und Benutzern fernzuhalten.
    .choose = Listen wählen
    .source = Liste
    .entries = Einträge
    .fetched = Zuletzt vollständig gelesen
    .problem = Problem
blocklist-fetch = Jetzt abrufen
    .intro = Der Server abonniert erneut und liest alle Einträge.
