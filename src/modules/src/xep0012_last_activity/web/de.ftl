## Settings

key-modules-last_activity-enabled = Zeigen, wann Benutzer zuletzt online waren
    .help = Ihre Kontakte können es abfragen.
key-modules-last_activity-status_bytes_max = Länge des letzten Status
    .help = Längere Statustexte werden gekürzt.
