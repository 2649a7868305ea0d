## Settings

key-modules-search-enabled = Benutzersuche erlauben
    .help = Jeder Benutzer der Domain kann jeden anderen finden.
    .words = search service properties, plugin.search.serviceEnabled
key-modules-search-results_max = Ergebnisse pro Benutzersuche
    .help = Weitere Treffer werden nicht gelistet.
