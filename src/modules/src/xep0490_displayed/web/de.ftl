## Settings

key-modules-displayed-enabled = Lesestatus abgleichen
    .help = Eine auf einem Gerät gelesene Nachricht gilt auch auf den anderen als gelesen.
key-modules-displayed-announce_server_assist = Serverunterstützung für den Lesestatus ankündigen
    .help = Gajim 2.1 stürzt ab, wenn dies eingeschaltet ist.
