## Settings

key-modules-muc-enabled = Ofrecer salas
    .help = Si se desactiva, nadie puede usar las salas del dominio.
    .words = group chat, conference
key-modules-muc-subdomain = Subdominio del servicio de salas
    .help = Parte de la dirección de cada sala, como en `team@rooms.example.com`.
key-modules-muc-additional_services = Servicios de salas adicionales
    .help = Sus subdominios, como `conference`.
    .words = group chat services
key-modules-muc-hidden_services = Servicios de salas ocultos
    .help = Subdominios que no se anuncian a los clientes.
key-modules-muc-creation = Quién puede crear salas
    .help = Los administradores de salas y las cuentas y los grupos siguientes siempre pueden.
    .words = room creation permissions, create.anyone
    .anyone = Cualquiera, también de otros servidores
    .local = Usuarios del dominio
    .nobody = Solo administradores
key-modules-muc-creators = Cuentas que siempre pueden crear salas
    .help = No obtienen derechos en otras salas.
    .words = create.jid
key-modules-muc-creator_groups = Grupos que siempre pueden crear salas
    .help = Sus miembros no obtienen derechos en otras salas.
    .words = create.jid
key-modules-muc-administrators = Administradores de salas
    .help = Tienen derechos de propietario en todas las salas y ven las ocultas.
    .words = group chat administrators, sysadmins
key-modules-muc-limits-rooms_per_account = Salas por usuario
    .help = Máximo de salas existentes creadas por un usuario. 0 significa sin límite.
key-modules-muc-limits-messages_per_minute = Mensajes por usuario y minuto
    .help = En una sala. Cada 4 KiB cuentan una vez más. 0 significa sin límite.
key-modules-muc-limits-presences_per_minute = Cambios de estado por usuario y minuto
    .help = En una sala, con entradas y cambios de apodo. 0 significa sin límite.
key-modules-muc-limits-requests_per_minute = Solicitudes por usuario y minuto
    .help = Invitaciones, peticiones de voz y registros en una sala. 0 significa sin límite.
key-modules-muc-limits-occupant_list_max = Ocupantes listados al entrar
    .help = Como mucho 8.000. En salas mayores, aparece quien habla o modera.
key-modules-muc-limits-room_messages_per_minute = Mensajes por sala y minuto
    .help = De todos los ocupantes juntos. 0 significa sin límite.
key-modules-muc-limits-room_presences_per_minute = Cambios de estado por sala y minuto
    .help = De todos los ocupantes juntos. 0 significa sin límite.

## Pages and forms

room-subscribers = Suscriptores
    .note = { apps-mucsub.help }
    .empty = Nadie está suscrito a esta sala.
    .off = Esta sala no permite suscripciones.
    .member = { room-people.member }
    .name = { user-field-name }
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = Desde
user-subscriptions = Salas suscritas
    .empty = El usuario no está suscrito a ninguna sala.
    .add = Suscribir a una sala
    .room = Sala
    .nick = { room-subscribe-nick }
    .events = { room-subscribe-events }
    .since = { room-subscribers.since }
room-subscribe = Añadir suscriptor
    .change = Cambiar suscripción
    .members-only = Una sala solo para miembros solo admite a sus miembros.
room-subscribe-nick = { room-occupants.nick }
    .help = Por defecto, el actual o el reservado; si no, el nombre de usuario.
room-subscribe-events = Eventos
    .help = Si no elige ninguno, el suscriptor conserva los actuales o recibe los dos primeros.
    .messages = Mensajes
    .subject = Asunto
    .presence = Presencia
    .participants = Entradas y salidas
    .affiliations = Permisos
    .subscribers = { room-subscribers }
    .config = { room-tab.settings }
    .system = Eventos del sistema
room-unsubscribe = Cancelar suscripción
    .intro = El usuario conserva su permiso en la sala.
room-remove-message = { archive-remove-message }
    .intro = Quita el mensaje de la sala y pide a los clientes que lo oculten. Los ocupantes ven el motivo.
group-rooms = { rooms }
    .title = { room-field-title }
    .empty = Añada el grupo a una sala para admitir a todos sus miembros.
    .room = { room-field-room }
    .affiliation = { room-field-affiliation }
    .add = Añadir a una sala
rooms = Salas
    .empty = Todavía no hay salas.
    .title = Título
    .room = Dirección
    .members_only = Acceso
    .occupants = Ocupantes
    .created = Creada
    .all-services = Todos los servicios
room-badge =
    .members = Solo miembros
    .open = Abierta
    .announcements = Anuncios
    .password = Contraseña
    .unlisted = Sin listar
    .temporary = Temporal
    .main = Servicio principal
room-tab =
    .overview = Resumen
    .members = Miembros
    .bans = Vetos
    .settings = Ajustes
    .history = Historial
    .subscribers = { room-subscribers }
room-role =
    .moderator = Moderador
    .participant = Participante
    .visitor = Visitante (no puede escribir)
room-occupants = Ahora en la sala
    .name = { user-field-name }
    .empty = No hay nadie en la sala.
    .nick = Apodo
    .address = Usuario
    .role = Rol
    .affiliation = { room-field-affiliation }
room-people = Personas
    .name = { user-field-name }
    .note = Un permiso personal prevalece sobre los de los grupos.
    .empty = Añada personas como miembros, administradores o propietarios.
    .member = Usuario
    .affiliation = { room-field-affiliation }
    .nick = Apodo reservado
room-groups = Grupos
    .note = Los usuarios tienen el permiso mientras estén en el grupo.
    .empty = Añada un grupo para admitir a todos sus miembros.
    .group = Grupo
    .affiliation = { room-field-affiliation }
room-bans = Usuarios y dominios vetados
    .name = { user-field-name }
    .note = Los grupos vetados aparecen en Miembros.
    .empty = No hay usuarios ni dominios vetados.
    .member = Usuario o dominio
    .reason = { room-field-reason }
room-create = Crear sala
room-create-room = Nombre
    .help = Parte de la dirección, sin espacios. No se puede cambiar después.
room-update = Editar sala
    .deletion = Con esto desactivado, al guardar se elimina de inmediato una sala vacía con sus mensajes.
room-set-subject = Cambiar asunto
room-close = Eliminar sala
    .intro = Se expulsa a todos los ocupantes y se eliminan los mensajes.
    .bulk = Eliminar
room-clear-history = Borrar historial
    .intro = Elimina del servidor los mensajes de la sala. Las copias en los dispositivos se conservan.
room-kick = Expulsar
    .intro = El ocupante puede volver a entrar. Un veto lo impide.
room-invite = Invitar
    .members-only = Solo los miembros pueden entrar. Añada antes a los usuarios en Miembros.
    .sent = { $count } { $count ->
        [one] invitación enviada
       *[other] invitaciones enviadas
    }.
    .banned = Sin invitar por un veto: { $names }
room-invite-reason = Mensaje
room-set-affiliations = Añadir personas
room-affiliation = Cambiar permiso
room-group-affiliation = Añadir grupo
room-task =
    .ban = Vetar usuario
    .ban-domain = Vetar dominio
    .unban = Levantar veto
    .remove = Quitar de la sala
room-set-defaults = Valores para salas nuevas
    .intro = También se aplican a las salas que los usuarios crean en sus clientes. Las existentes no cambian.
room-section =
    .general = General
    .preset = Aplicar una plantilla
    .preset-note = Se aplica al guardar. Prevalecen los ajustes que cambie abajo.
    .access = Acceso
    .posting = Mensajes
    .history = Historial y privacidad
    .advanced = Más opciones
menu-page-rooms = Salas
menu-page-room-services = Servicios y valores predeterminados
user-rooms = { rooms }
    .empty = Esta persona no está en ninguna sala.
    .title = { room-field-title }
    .room = { room-field-room }
    .affiliation = { group-rooms.affiliation }
    .group = Mediante el grupo
    .nick = Presente como
    .subscribed = Con suscripción

## Audit log

audited-room-create = { $actor } creó la sala { $room }
audited-room-update = { $actor } cambió los ajustes de { $room }
audited-room-configure = { audited-room-update }
audited-room-set = { audited-room-update }
audited-room-set-subject = { $actor } cambió el asunto de { $room }
audited-room-close = { $actor } eliminó la sala { $room }
audited-room-invite = { $actor } invitó a { $users } a { $room }
audited-room-kick = { $actor } expulsó a { $nick } de { $room }
audited-room-affiliation = { $actor } cambió los permisos de { $member } en { $room }
audited-room-set-affiliations = { $actor } cambió los permisos de { $users } en { $room }
audited-room-group-affiliation = { $actor } cambió los permisos del grupo { $group } en { $room }
audited-room-join-history = { audited-room-history }
audited-room-clear-history = { $actor } borró el historial de { $room }
audited-room-set-defaults = { $actor } cambió los valores predeterminados del servicio de salas { $name }
audited-room-remove-message = { $actor } quitó un mensaje de { $room }
audited-room-subscribe = { $actor } suscribió a { $member } a { $room }
audited-room-unsubscribe = { $actor } canceló la suscripción de { $member } a { $room }
audited-room-put-group = { $actor } guardó el grupo privado { $room }
audited-room-add-member = { $actor } añadió a { $member } a { $room }
audited-room-remove-member = { $actor } quitó a { $member } de { $room }

## Notices

affiliation-from-group = { $user } tiene este permiso por un grupo. Cambie el grupo o asigne otro permiso al usuario.
affiliation-kept = Sigue vigente el permiso de un grupo: { $groups }.
affiliation-of-domain = Un dominio se puede vetar, pero no puede ser miembro, administrador ni propietario.
affiliation-set =
    { $affiliation ->
        [outcast] Se guardó el veto.
       *[other] Se guardaron los permisos.
    }
affiliation-unknown = «{ $name }» no es un permiso.
affiliations-set = { affiliation-set }
group-affiliation-set = { affiliation-set }
room-not-private = { $room } existe y está abierta o tiene un propietario que no figura entre los miembros.
room-member-added = { $member } es miembro de { $room }.
room-member-removed = { $member } no es miembro de { $room }.
room-member-banned = { $account } tiene prohibido entrar en { $room }.
room-nick-taken = Otro usuario de { $room } tiene ese apodo.
occupant-kicked = Se expulsó a "{ $nick }".
occupant-not-found = "{ $nick }" no está en la sala.
room-ban-exemptions = Quedan exentos los miembros con permiso personal ({ $count }), como { $names }.
room-configuration-not-found = No existe la configuración de { $room }.
room-configured = Se configuró { $room }.
room-created = Se creó { $room }.
room-defaults-saved = Se guardaron los valores de { $service }.
room-destroyed = Se eliminó { $room }.
room-destroyed-empty = { $room } estaba vacía, por lo que se ha eliminado.
room-event-unknown = «{ $name }» no es un evento. Use uno de estos: { $known }.
room-exists = { $room } ya existe.
room-gone = La sala se eliminó porque está vacía y no es permanente.
room-groups-full = Una sala puede tener { $count } grupos.
room-history-cleared = Se borró el historial de { $room }.
room-messages-expire =
    { $count ->
        [one] Se eliminarán los mensajes de más de 1 día.
       *[other] Se eliminarán los mensajes de más de { $count } días.
    }
room-not-persistent = Una sala nueva está vacía, por lo que debe ser permanente.
room-password-hidden = Solo vesta ctl puede leer la contraseña de una sala.
room-password-missing = Una sala protegida necesita una contraseña.
room-reason-too-long = El motivo supera los { $count } bytes.
room-saved = Se guardó { $room }.
room-setting-invalid = El valor de { $setting } no es válido.
room-setting-needs-upgrade = Este ajuste será posible cuando se actualicen todos los routers.
room-setting-not-single = { $name } admite exactamente un valor.
room-subject-saved = Se guardó el asunto.
room-subscribed = Se suscribió a { $account } a { $room } como "{ $nick }".
room-subscriptions-disabled = Las suscripciones a salas están desactivadas en este dominio. Configure modules.mucsub.enabled = true.
room-text-too-long =
    { $field ->
        [title] El título es demasiado largo.
        [description] La descripción es demasiado larga.
       *[other] El texto es demasiado largo.
    }
room-title-replaced = El ajuste roomname ha sustituido al título.
room-unsubscribed = { $account } ya no tiene suscripción a { $room }.
subscriber-foreign = Su rol está limitado a { $domain }. Invite a los usuarios de otros dominios.
