## Settings

key-modules-disco-enabled = Dienstsuche beantworten
    .help = Sonst finden Clients weder Räume noch Uploads oder andere Funktionen.
