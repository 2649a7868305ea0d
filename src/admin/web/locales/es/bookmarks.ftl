### Machine-translated from English.

bookmarks = Marcadores
    .empty = Todavía no hay marcadores. Un marcador pone una sala o un enlace en los clientes de los usuarios.
    .name = Nombre
    .target = Sala o enlace
    .groups = Destinatarios
    .users = { $count } { $count ->
        [one] usuario
       *[other] usuarios
    }
    .nobody = Nadie
bookmark-create = Añadir marcador de sala
    .link = Añadir enlace
bookmark-update = Editar marcador
bookmark-delete = Eliminar marcador
    .intro = La sala y los marcadores propios de los usuarios se conservan.
    .bulk = Eliminar
bookmark-field-target = Sala
    .link = Enlace
bookmark-field-autojoin = Entrar automáticamente
bookmark-field-everybody = Para todos los usuarios
bookmark-field-groups = Grupos
bookmark-field-accounts = Usuarios
bookmark-field-label = Nombre en los clientes
    .help = Déjelo vacío para usar el nombre del marcador.
bookmark-field-rss = Canal de noticias (RSS)
bookmark-field-nickname = Apodo en la sala
    .none = Lo elige el cliente
    .full-name = Nombre completo
    .username = Nombre de usuario

## Messages and errors
