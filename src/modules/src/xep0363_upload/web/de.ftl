## Settings

key-modules-upload-enabled = Datei-Uploads erlauben
    .help = Benutzer können Bilder und Dateien teilen. Dafür ist eine öffentliche Webadresse nötig.
    .words = HTTP file upload, attachments
key-modules-upload-url = Webadresse für Dateien
    .help = Etwa `https://files.example.com`. Wenn leer, gilt die öffentliche Adresse des Web-Zugangs.
key-modules-upload-file_bytes_max = Maximale Dateigröße
    .help = Größere Dateien werden abgelehnt.
    .words = upload limit, plugin.httpfileupload.maxFileSize
key-modules-upload-account_bytes_max = Speicher pro Benutzer
    .help = Das Kontingent für alle Dateien eines Benutzers.
key-modules-upload-keep_seconds = Dateien aufbewahren für
    .help = 0 bewahrt sie auf, bis das Konto gelöscht wird.
    .words = retention, expiry
key-modules-upload-slot_seconds = Zeit bis zum Beginn eines Uploads
    .help = Ab der Anfrage des Clients.

## Pages and forms

user-files = Hochgeladene Dateien
    .note = Jeder Aufruf dieser Liste wird protokolliert.
    .empty = Dieser Benutzer hat keine hochgeladenen Dateien.
    .name = Datei
    .size = Größe
    .expires = Läuft ab

## Audit log

audited-user-files = { $actor } hat die Dateien von { $account } aufgelistet
audited-user-upload = { $actor } hat einen Upload für { $account } begonnen
audited-user-delete-file = { $actor } hat eine Datei von { $account } gelöscht

## Notices

upload-deleted = Die Datei wurde gelöscht.
upload-not-found = Es gibt keine Datei „{ $id }“.
