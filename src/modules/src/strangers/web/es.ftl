## Settings

key-modules-strangers-enabled = Rechazar mensajes de desconocidos
    .help = También rechaza sus invitaciones a salas, su presencia y sus llamadas.
key-modules-strangers-allowed_domains = Dominios de confianza
    .help = Sus usuarios nunca son desconocidos. Añada el suyo para rechazar solo a externos.
