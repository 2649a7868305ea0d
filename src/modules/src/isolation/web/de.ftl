## Settings

key-modules-isolation-enabled = Domain isolieren
    .help = Ihre Benutzer und Räume erreichen keine anderen Domains und sind von dort nicht erreichbar.
