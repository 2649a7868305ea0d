## Settings

key-modules-ping-enabled = Pings beantworten
    .help = Clients prüfen damit ihre Verbindung.
