## Settings

key-modules-version-enabled = Revelar la versión del software
    .help = Los clientes pueden consultar el nombre y la versión del servidor.
key-modules-version-show_os = Revelar el sistema operativo
    .help = Su nombre se añade a la versión.
