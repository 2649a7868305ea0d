## Settings

key-modules-client_access-enabled = Los usuarios pueden gestionar sus dispositivos
    .help = Pueden verlos y revocarlos en su cliente de chat.
