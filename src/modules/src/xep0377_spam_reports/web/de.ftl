## Settings

key-modules-spam_reports-enabled = Benutzer können Spam melden
    .help = Sie melden beim Blockieren des Absenders, das daher eingeschaltet sein muss.
key-modules-spam_reports-notify = Über Meldungen benachrichtigen
    .help = Diese Benutzer erhalten zu jeder Meldung eine Nachricht.

## Pages and forms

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
menu-page-abuse = Missbrauchsmeldungen
