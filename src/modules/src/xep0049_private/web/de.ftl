## Settings

key-modules-private-enabled = Privaten Datenspeicher anbieten
    .help = Clients legen ihre Einstellungen auf dem Server ab.
    .words = xmpp.privateStorageEnabled
key-modules-private-bytes_max = Private Daten pro Benutzer
    .help = Was diese Grenze überschreitet, wird abgelehnt.
key-modules-private-elements_max = Private Einträge pro Benutzer
    .help = Was diese Grenze überschreitet, wird abgelehnt.
