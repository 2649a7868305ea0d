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
    .unknown-column = Unbekannte Spalte.
    .line = Zeile { $place }
    .more = und { $count } weitere

## Errors of the whole file

user-import-line = Zeile { $line }: { $rest }
user-import-empty = Die Datei ist leer.
user-import-spreadsheet = Das ist eine Tabellendatei. Speichern Sie sie als CSV.
user-import-compressed = Die Datei ist komprimiert. Entpacken Sie sie mit gunzip.
user-import-ldif = Das ist eine LDIF-Datei. Exportieren Sie CSV mit `csvde -f users.csv -r objectCategory=user`, oder binden Sie das Verzeichnis per LDAP an.
user-import-xml = Das ist XML oder HTML. Speichern Sie eine Tabelle als CSV, oder lesen Sie einen Serverexport mit `vesta import xep0227`.
user-import-json = Das ist JSON. Wandeln Sie es in CSV mit Kopfzeile um, etwa mit dem Filter @csv von jq.
user-import-no-logon-names = Die Liste enthält keine Anmeldenamen. Fügen Sie der Ansicht die Spalte „Pre-Windows 2000 Logon Name“ hinzu, und exportieren Sie erneut.
user-import-large = Die Datei enthält { $count } Benutzer. Teilen Sie sie in Dateien mit höchstens 2.000 auf.
user-import-mixed = Die Datei ist nur teilweise { $encoding }. Speichern Sie sie als UTF-8.
user-import-columns = Die Spalten { $first } und { $second } bedeuten dasselbe. Behalten Sie eine.
user-import-header = Die Kopfzeile mit den Spalten `username` und `password` fehlt.
user-import-quote = Ein Anführungszeichen wird nicht geschlossen.

## Reasons in the report

user-import-encoding = Die Datei ist nicht UTF-8 und wurde als Windows-1252 (westeuropäisch) gelesen.
user-import-many-fields = Die Zeile hat mehr Felder als die Kopfzeile. Setzen Sie ein Feld mit { $separator } in Anführungszeichen.
user-import-one-field = Die Zeile hat nur ein Feld. Das Trennzeichen der Kopfzeile ist { $separator }.
user-import-repeated-header = Die Zeile wiederholt die Kopfzeile.
user-import-above-header = Die Zeile steht über der Kopfzeile. Wenn sie ein Benutzer ist, verschieben Sie sie darunter.
user-import-no-name = Der Benutzername ist leer.
user-import-address = Die Adresse ist ungültig ({ $cause }).
user-import-no-password = Das Passwort ist leer.
user-import-bad-password = { $rest }
user-import-other-domain = Sie können unter { $domain } keine Benutzer mit Passwort erstellen.
user-import-duplicate = Der Benutzer steht auch in Zeile { $line }.
user-import-exists = Der Benutzer ist schon vorhanden.
user-import-updated = Der Benutzer erhält Passwort und Profil aus der Datei.
user-import-no-rows = Auf die Kopfzeile folgen keine Zeilen.
user-import-other-column = Stattdessen gilt die Spalte { $column }.
user-import-no-heading = Die Spalte hat keine Überschrift.
user-import-few-fields = Weniger Felder als in der Kopfzeile. Schreiben Sie { $separator } auch für ein leeres Feld.
user-import-stray-quote = Auf ein schließendes Anführungszeichen folgt Text. Verdoppeln Sie Anführungszeichen innerhalb eines Felds.
user-import-password-quotes = Das Passwort hat unpaarige, einfache oder typografische Anführungszeichen. Setzen Sie es in gerade doppelte.
user-import-password-spaces = Die Leerzeichen vor oder nach dem Passwort gehören dazu.
user-import-cell-password = Das Passwort ist unbrauchbar: { $rest }
user-import-cell-name = Der Benutzername wird abgelehnt: { $rest }
user-import-cell-profile = Ein Name oder eine E-Mail-Adresse entfällt: { $rest }
user-import-null = Der Text steht für einen fehlenden Wert. Füllen Sie die Zelle aus.
user-import-formula = Das ist ein Fehlerwert oder eine Formel. Formatieren Sie die Spalte als Text, und geben Sie den Wert neu ein.
user-import-number = Der Wert wurde in eine Zahl oder ein Datum umgewandelt. Formatieren Sie die Spalte als Text, und geben Sie ihn neu ein.
user-import-mask = Der Export hat den Wert maskiert. Füllen Sie die Zelle aus, oder entfernen Sie die Spalte.
user-import-hash = Der Wert sieht wie ein Hash aus. Ist er das Passwort selbst, nennen Sie die Spalte „verbatim password“.
user-import-only-hash = Die Datei enthält nur einen Hash des Passworts. Entfernen Sie die Passwortspalte.
user-import-openfire = Openfire speichert dieses Passwort verschlüsselt oder als Hash. Verwenden Sie `vesta import openfire`.
user-import-initial-account = Das ist Openfires erstes Konto, dessen Passwort allgemein bekannt ist.
user-import-controls = Steuerzeichen im Namen oder in der E-Mail-Adresse werden ersetzt.
user-import-not-user = Kein Benutzer, sondern ein Computer, eine Gruppe oder ein anderes Verzeichnisobjekt.
user-import-guest = Ein Gast aus einer anderen Organisation.
user-import-example = Die Beispielzeile der Vorlage.
user-import-sign-in-domain = Die Anmeldedomain { $old } wird durch { $new } ersetzt.
user-import-disabled = Gesperrt, weil das Konto laut Datei deaktiviert oder abgelaufen ist.
user-import-unknown-state = Gesperrt, weil der Wert in der Spalte { $column } unbekannt ist. Entsperren Sie das Konto, falls es benutzt wird.
user-import-no-state = Nicht gesperrt, weil die Datei nicht angibt, welche Konten deaktiviert sind.
user-import-expiry = Das Konto läuft nicht mehr ab. Sperren Sie es zu diesem Zeitpunkt.
user-import-needs-password = Die Datei enthält kein Passwort. Das Konto braucht ein neues oder einen externen Anbieter.
user-import-updated-profile = Der Benutzer erhält das Profil aus der Datei und behält sein Passwort.
user-import-refused-name = Die Adresse ist ungültig ({ $cause }). Ändern Sie den Namen in der Datei.
