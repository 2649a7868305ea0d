## Settings

key-modules-broadcast-enabled = Rundsendungen an Gruppen
    .help = Eine Nachricht an `GRUPPE@broadcast.DOMAIN` erreicht jedes Mitglied.
key-modules-broadcast-senders = Benutzer, die rundsenden dürfen
    .help = Sie können jeder Gruppe schreiben, und unter `all@broadcast.DOMAIN` allen, die online sind.
key-modules-broadcast-members = Mitglieder dürfen ihren Gruppen schreiben
    .help = Das gilt auch für verborgene Gruppen und solche, die jedes Konto enthalten.
