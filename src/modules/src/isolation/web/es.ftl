## Settings

key-modules-isolation-enabled = Aislar el dominio
    .help = Sus usuarios y salas no pueden comunicarse con otros dominios, en ningún sentido.
