## Settings

key-modules-pubsub-enabled = Ofrecer el servicio pubsub
    .help = Las aplicaciones publican en nodos y los suscriptores lo reciben.
    .words = xmpp.pubsub.enabled
key-modules-pubsub-subdomain = Subdominio del servicio pubsub
    .help = Como en `pubsub.example.com`.
key-modules-pubsub-creation = Quién puede crear nodos
    .help = Los administradores de pubsub siempre pueden.
    .anyone = Cualquiera, también de otros servidores
    .local = Usuarios del dominio
    .nobody = Solo administradores
key-modules-pubsub-administrators = Administradores de pubsub
    .help = Son propietarios de todos los nodos.
key-modules-pubsub-nodes_max = Nodos del servicio
    .help = Se rechaza lo que supere este límite.
key-modules-pubsub-subscriptions_per_account = Suscripciones por usuario
    .help = Las afiliaciones también cuentan para este límite.
key-modules-pubsub-limits-nodes_per_account = Nodos por usuario
    .help = Se rechaza lo que supere este límite.
key-modules-pubsub-limits-items_max = Elementos por nodo
    .help = El máximo que puede conservar un nodo.
key-modules-pubsub-limits-item_bytes_max = Tamaño máximo de un elemento
    .help = Se rechaza lo que supere este límite.
key-modules-pubsub-limits-bytes_max = Almacenamiento por nodo
    .help = Se rechaza lo que supere este límite.
key-modules-pubsub-limits-subscribers_max = Suscriptores por nodo
    .help = Las afiliaciones también cuentan para este límite.

## Pages and forms

pubsub-nodes = { menu-page-nodes }
    .node = { pubsub-field-node }
    .title = { pubsub-field-title }
    .empty = No hay nodos. Un nodo envía los elementos publicados a sus suscriptores.
pubsub-tab =
    .affiliations = { pubsub-affiliations }
    .subscriptions = { pubsub-subscriptions }
    .items = Elementos
    .settings = { menu-page-settings }
pubsub-affiliations = Permisos
    .name = { user-field-name }
    .member = { pubsub-field-member }
    .affiliation = { pubsub-field-affiliation }
    .empty = Nadie tiene permisos todavía.
pubsub-subscriptions = Suscriptores
    .name = { user-field-name }
    .subscriber = { pubsub-field-member }
    .state = { extension-state }
    .subscribed = Suscrito
    .pending = Pendiente de aprobación
    .empty = No hay suscriptores. Los usuarios se suscriben desde sus clientes.
pubsub-items = Los últimos 50 elementos
    .id = ID
    .payload = Contenido
    .empty = El nodo no tiene elementos.
    .show = Mostrar elementos
    .audited = La lectura de los elementos queda registrada.
pubsub-create = Crear nodo
pubsub-update = Editar nodo
    .notifications = Notificaciones
    .limit = Un número, o `max` para el límite del servidor.
pubsub-configure = Hojas de estilo XSLT
pubsub-affiliation = Asignar permiso
pubsub-purge = Eliminar todos los elementos
pubsub-delete = Eliminar nodo
    .intro = También se eliminan sus elementos y suscripciones.
pubsub-field-node = Nombre
pubsub-field-title = Título
pubsub-field-description = Descripción
pubsub-field-member = Usuario
pubsub-field-affiliation = Permiso
    .member = Leer
    .publisher = Leer y publicar
    .publish-only = Solo publicar
    .owner = Propietario
    .outcast = Vetado
    .none = Ninguno
pubsub-field-access_model = Quién puede leer
    .open = Todos
    .authorize = Usuarios aprobados por un propietario
    .whitelist = Usuarios con permiso
    .presence = Los contactos del propietario
    .roster = Grupos de contactos elegidos por el propietario
pubsub-field-publish_model = Quién puede publicar
    .publishers = { pubsub-field-access_model.whitelist }
    .subscribers = { pubsub-subscriptions }
    .open = { pubsub-field-access_model.open }
pubsub-field-subscribe = Permitir suscripciones
pubsub-field-persist_items = Guardar elementos
pubsub-field-max_items = Elementos que se conservan
pubsub-field-publish_node_full = Cuando el nodo está lleno
    .discard-oldest = Eliminar el más antiguo
    .retract-oldest = Eliminar el más antiguo y avisar
    .reject = Rechazar los nuevos
pubsub-field-item_expire = Caducidad de los elementos
pubsub-field-deliver_notifications = Enviar notificaciones
pubsub-field-deliver_payloads = Incluir el contenido
pubsub-field-presence_based_delivery = Avisar solo a los conectados
pubsub-field-notify_config = Avisar de cambios de ajustes
pubsub-field-notify_delete = Avisar de la eliminación del nodo
pubsub-field-notify_retract = Avisar de elementos retirados
pubsub-field-notify_sub = Avisar a los propietarios de las suscripciones
pubsub-field-notification_type = Tipo de mensaje
    .headline = Titular, no se guarda para desconectados
    .normal = Normal
pubsub-field-send_last_published_item = Enviar el último elemento
    .never = { never }
    .on_sub = Al suscribirse
    .on_sub_and_presence = Al suscribirse y al conectarse
pubsub-field-max_payload_size = Tamaño máximo en bytes
pubsub-field-payload_type = Tipo de contenido
pubsub-field-language = Idioma
pubsub-field-contact = Personas de contacto
pubsub-field-itemreply = Destinatario de las respuestas
    .owner = El propietario
    .publisher = El autor, que queda identificado
pubsub-field-body_xslt = URL para textos de mensajes
pubsub-field-dataform_xslt = URL para formularios
pubsub-field-roster_groups_allowed = Grupos de contactos
    .help = Uno por línea, con el nombre que tienen en la lista de contactos de un propietario.
menu-page-nodes = Nodos pubsub

## Audit log

audited-pubsub-create = { $actor } creó el nodo { $node }
audited-pubsub-update = { $actor } editó el nodo { $node }
audited-pubsub-configure = { audited-pubsub-update }
audited-pubsub-set = { audited-pubsub-update }
audited-pubsub-affiliation = { $actor } cambió los permisos de { $member } en el nodo { $node }
audited-pubsub-items = { $actor } leyó los elementos del nodo { $node }
audited-pubsub-purge = { $actor } eliminó los elementos del nodo { $node }
audited-pubsub-delete = { $actor } eliminó el nodo { $node }

## Notices

pubsub-affiliation-saved = { $affiliation ->
        [outcast] Se guardó el veto.
       *[other] Se guardaron los permisos.
    }
pubsub-node-created = Se creó el nodo "{ $node }".
pubsub-node-deleted = Se eliminó el nodo "{ $node }".
pubsub-node-exists = Hay un conflicto con una entrada existente. Puede que el nombre esté en uso.
pubsub-node-not-found = No existe el nodo "{ $node }".
pubsub-node-purged = Se eliminaron los elementos de "{ $node }".
pubsub-node-saved = Se guardó el nodo "{ $node }".
pubsub-node-unnamed = El nodo necesita un nombre.
pubsub-option-invalid = { $name ->
        [max_items] Introduzca un número entero mayor que 0, o `max`.
        [max_payload_size] Introduzca un número entero mayor que 0, o `max`.
       *[other] pubsub#{ $name } tiene un valor no válido.
    }
pubsub-option-too-large = Indique como máximo { $count }.
pubsub-option-unsupported = pubsub#{ $name } no se puede activar en este servidor.
