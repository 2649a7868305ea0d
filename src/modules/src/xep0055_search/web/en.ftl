## Settings

key-modules-search-enabled = Allow user search
    .help = Every user of the domain can find every other.
    .words = search service properties, plugin.search.serviceEnabled
key-modules-search-results_max = Results per user search
    .help = Further matches are not listed.
