### Machine-translated from English.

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
