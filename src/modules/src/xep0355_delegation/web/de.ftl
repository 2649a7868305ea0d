## Settings

key-modules-delegation-enabled = Delegation an Komponenten erlauben
    .help = Eine Komponente beantwortet die konfigurierten Anfragen statt des Servers.
