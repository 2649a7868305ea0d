### Machine-translated from English.

error-title =
    .invalid = Ungültige Anfrage
    .unauthenticated = Nicht angemeldet
    .forbidden = Nicht erlaubt
    .not-found = Nicht gefunden
    .conflict = Derzeit nicht möglich
    .throttled = Zu viele Versuche
    .unavailable = Nicht verfügbar
