## Settings

key-modules-announcements-enabled = Ankündigungen bei der Anmeldung senden
    .help = Schaltet die Nachricht des Tages und die Willkommensnachricht ein.
key-modules-announcements-motd = Nachricht des Tages
    .help = Jeder Benutzer erhält sie einmal, wenn er online geht.
key-modules-announcements-welcome = Willkommensnachricht
    .help = Für Benutzer, die zum ersten Mal online gehen.
