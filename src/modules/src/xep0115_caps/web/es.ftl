## Settings

key-modules-caps-enabled = Detectar capacidades de los clientes
    .help = Los nodos personales lo necesitan para notificar.
