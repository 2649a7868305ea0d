## Settings

key-modules-blocking-enabled = Benutzer können andere blockieren
    .help = Wenn aus, sind gespeicherte Sperrlisten wirkungslos.
    .words = privacy lists
key-modules-blocking-items_max = Blockierte Adressen pro Benutzer
    .help = Was diese Grenze überschreitet, wird abgelehnt.
