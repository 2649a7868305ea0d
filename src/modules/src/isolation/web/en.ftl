## Settings

key-modules-isolation-enabled = Isolate the domain
    .help = Its users and rooms can neither reach other domains nor be reached from them.
