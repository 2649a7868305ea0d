## Settings

key-modules-groups-enabled = Usar grupos
    .help = Si se desactiva, no aparecen en las listas de contactos ni dan derechos en salas.
    .words = shared roster
key-modules-groups-members_max = Miembros de un grupo compartido
    .help = Máximo de miembros que muestran las listas de contactos.

## Pages and forms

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
groups = Grupos
    .empty = Todavía no hay grupos. Un grupo llena listas de contactos y da acceso a salas.
    .name = Grupo
    .description = { group-field-description }
    .shared_with = Visible para
    .member_count = { group-members }
group-directory = Del directorio
    .note = El directorio LDAP decide los miembros de este grupo. Cámbielos allí.
group-tab =
    .members = { group-members }
    .sharing = Visibilidad
    .rooms = { rooms }
    .bookmarks = { bookmarks }
    .properties = { group-field-properties }
group-members = Miembros
    .empty = El grupo todavía no tiene miembros.
    .name = Nombre
    .account = Dirección
group-create = Crear grupo
group-update = Editar grupo
group-add = Añadir miembros
    .bulk = Añadir a un grupo
group-remove = Quitar del grupo
group-delete = Eliminar grupo
    .intro = Los miembros pierden los contactos y marcadores del grupo, y sus permisos y vetos en salas. Las cuentas se conservan.
    .bulk = Eliminar
group-delegate = Delegar
    .intro = Los gestores de usuarios podrán cambiar los miembros y dar así a cualquiera los derechos actuales y futuros del grupo.
group-undelegate = Finalizar delegación
    .intro = Si las salas, los ajustes o las reglas dan derechos al grupo, los gestores de usuarios ya no podrán cambiar sus miembros.
group-delegated = Delegado
group-set-properties = Editar propiedades
group-rename = Cambiar nombre
    .intro = El grupo conserva sus miembros, visibilidad, salas y marcadores.
group-rename-new_name = Nombre nuevo
menu-page-groups = Grupos
menu-page-bookmarks = Marcadores
user-groups = { user-tab.groups }
    .empty = Este usuario no está en ningún grupo.
    .name = Grupo
    .add = Añadir a un grupo
    .remove = Quitar del grupo

## Audit log

audited-group-create = { $actor } creó el grupo { $name }
audited-group-update = { $actor } editó el grupo { $name }
audited-group-delegate = { audited-group-update }
audited-group-undelegate = { audited-group-update }
audited-group-configure = { audited-group-update }
audited-group-set-properties = { audited-group-update }
audited-group-add = { $actor } añadió a { $accounts } al grupo { $name }
audited-group-remove = { $actor } quitó a { $accounts } del grupo { $name }
audited-group-delete = { $actor } eliminó el grupo { $name }
audited-bookmark-create = { $actor } creó el marcador { $name }
audited-bookmark-update = { $actor } editó el marcador { $name }
audited-bookmark-set = { audited-bookmark-update }
audited-bookmark-delete = { $actor } eliminó el marcador { $name }
audited-group-rename = { $actor } cambió el nombre del grupo { $name } a { $new_name }

## Notices

bookmark-created = Se creó el marcador "{ $name }".
bookmark-deleted = Se eliminó el marcador "{ $name }".
bookmark-domain-too-long = El dominio { $domain } es demasiado largo para tener marcadores.
bookmark-exists = El marcador ya existe.
bookmark-list-full = Los marcadores compartidos de un dominio pueden ocupar como máximo 512 KiB.
bookmark-name-invalid = { group-name-invalid }
bookmark-needs-room = La entrada y el apodo solo se aplican a una sala.
bookmark-needs-url = Solo un enlace puede ser un canal RSS.
bookmark-not-found = No existe el marcador "{ $name }".
bookmark-saved = Se guardó el marcador "{ $name }".
bookmark-target-invalid = Indique una sala o un enlace completo como https://example.com.
bookmark-unused = Nadie lo recibe hasta que elija destinatarios.
bookmark-url-invalid = Un enlace puede tener 2048 bytes y no debe contener scripts ni datos.
group-created = Se creó el grupo "{ $name }".
group-renamed = El grupo ahora se llama «{ $name }».
group-has-all-accounts = El grupo «{ $name }» siempre contiene todas las cuentas.
group-members-pending = Todavía se están registrando los miembros de «{ $name }». Vuelva a intentarlo en breve.
group-has-outsiders = Quite primero a los miembros de otros dominios, como { $account }.
group-deleted = Se eliminó el grupo "{ $name }".
group-domain-too-long = El dominio { $domain } es demasiado largo para tener grupos.
group-exists = El grupo ya existe.
group-full = Un grupo así puede tener { $count } miembros.
group-member-invalid = "{ $name }" no es una cuenta.
group-member-unknown = { $name } no es una cuenta de { $domain }.
group-members-added = { $count } { $count ->
        [one] miembro añadido
       *[other] miembros añadidos
    } a «{ $name }».
group-members-removed = { $count } { $count ->
        [one] miembro quitado
       *[other] miembros quitados
    } de «{ $name }».
group-name-invalid = Un nombre debe tener de 1 a 255 bytes, sin espacios al principio ni al final.
group-properties-saved = Se guardaron las propiedades de «{ $name }».
group-protected = El grupo "{ $name }" tiene derechos que solo un rol superior puede cambiar. Un administrador puede delegarlo.
group-revealed = Sus miembros ahora se ven entre sí.
group-saved = Se guardó el grupo "{ $name }".
group-sharing-ambiguous = Los campos hidden y shared_with se contradicen. Indique solo shared_with.
group-change-pending = El cambio está guardado, pero un router no responde. Se le reenvía cada pocos segundos.
groups-need-upgrade = Este uso de los grupos será posible cuando todos los routers estén actualizados.
group-sharing-needs-upgrade = Se podrá compartir así cuando todos los routers estén actualizados.
group-sharing-saved = Se guardó con quién se comparte «{ $name }».
group-viewer-not-found = { group-not-found }
group-viewers-required = Elija al menos un grupo.
group-viewers-unused = Quite estos grupos o elija «{ group-field-shared_with.groups }».
