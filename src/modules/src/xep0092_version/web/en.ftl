## Settings

key-modules-version-enabled = Reveal the software version
    .help = Clients can ask for the server's name and version.
key-modules-version-show_os = Reveal the operating system
    .help = Its name is added to the version.
