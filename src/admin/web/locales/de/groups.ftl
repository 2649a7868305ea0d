### Machine-translated from English.

## Forms

group-field-properties = Eigenschaften
    .help = Notizen für Administratoren und Skripte. Sie haben keine Wirkung.
group-field-name = Name
group-field-description = Beschreibung
group-field-accounts = Benutzer
group-field-label = Name in Kontaktlisten
    .help = Leer lassen, um den Namen der Gruppe zu verwenden.
group-field-shared_with = Wer die Gruppe in der Kontaktliste hat
    .help = Diese Benutzer sehen die Mitglieder als Kontakte, und ob sie online sind.
    .nobody = Niemand
    .members = Nur ihre Mitglieder
    .groups = Ihre Mitglieder und weitere Gruppen
    .everybody = Alle Benutzer der Domain
group-field-viewer_groups = Weitere Gruppen

## Messages and errors
group-field-all_accounts = Enthält jedes Konto
    .help = Neue Konten treten automatisch bei. Wenn Sie dies ausschalten, bleiben die Mitglieder.
