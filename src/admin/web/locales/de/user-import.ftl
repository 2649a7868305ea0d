### Machine-translated from English.

user-import = Benutzer importieren
user-import-file = CSV-Datei
    .help = Bis zu 2.000 Benutzer. Die erste Zeile nennt die Spalten: `username` und `password`, optional `name` und `email`. Exporte aus Active Directory funktionieren auch.
user-import-overwrite = Vorhandene Benutzer aktualisieren
    .help = Sie erhalten Passwort, Name und E-Mail-Adresse aus der Datei. Die Datei kann sie sperren, aber nicht entsperren.
user-import-dry_run = Datei nur prüfen
user-import-report = Importbericht
    .created = { $count } Benutzer erstellt.
    .checked = Es wurde nichts geändert. Ein Import würde { $count } Benutzer erstellen.
    .outcome = Ergebnis
    .reason = Grund
    .subjects = Stelle in der Datei
    .changed = Geändert: { $count }
    .skipped = Übersprungen: { $count }
    .more = und { $count } weitere

## Errors of the whole file

## Reasons in the report
