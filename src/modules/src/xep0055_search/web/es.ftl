## Settings

key-modules-search-enabled = Permitir buscar usuarios
    .help = Cada usuario del dominio puede encontrar a los demás.
    .words = search service properties, plugin.search.serviceEnabled
key-modules-search-results_max = Resultados por búsqueda de usuarios
    .help = No se listan más coincidencias.
