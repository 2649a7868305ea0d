## Settings

key-modules-private-enabled = Ofrecer almacenamiento privado
    .help = Los clientes guardan sus preferencias en el servidor.
    .words = xmpp.privateStorageEnabled
key-modules-private-bytes_max = Datos privados por usuario
    .help = Se rechaza lo que supere este límite.
key-modules-private-elements_max = Entradas privadas por usuario
    .help = Se rechaza lo que supere este límite.
