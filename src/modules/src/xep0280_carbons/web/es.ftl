## Settings

key-modules-carbons-enabled = Copiar mensajes a todos los dispositivos
    .help = Cada dispositivo del usuario ve toda la conversación.
