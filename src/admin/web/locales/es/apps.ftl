## The page "Chat in apps"

apps = Funciones para el chat de su propia aplicación. Están desactivadas hasta que las configure.
    .turn-on = Activar
apps-state =
    .on = { extension-state.enabled }
    .off = { extension-state.disabled }
    .failing = { extension-state.failing }
    .unknown = Desconocido
apps-push = Push nativo
    .help = Notifica a su aplicación por APNs, FCM y Web Push. Los dispositivos están en la página de cada usuario.
    .set-up = Añada `[[push.apps]]` al archivo de configuración, o `apps.push` a los valores del chart. `modules.push.enabled` debe seguir activado.
apps-tokens = Acceso con tokens de aplicación
    .help = Los usuarios acceden con un JWT firmado por su backend, sin contraseña.
    .set-up = Indique una clave compartida o la URL de un conjunto de claves, y active el acceso.
apps-mucsub = Grupos sin presencia
    .help = Los suscriptores reciben los mensajes de una sala en todos sus dispositivos sin entrar en ella (MUC/Sub).
    .set-up = Necesita las salas y `modules.mucsub.enabled`.
apps-inbox = Bandeja de entrada
    .help = Una solicitud devuelve las conversaciones del usuario, con el último mensaje y el número de no leídos.
    .set-up = Necesita el archivo y `modules.inbox.enabled`.
apps-back_end = Backend
    .help = Su servidor envía mensajes por la API REST y los recibe mediante un webhook.
    .set-up = El envío necesita un token de API y `modules.back_end.enabled`.

## Push

push-provider = Proveedor
    .apns = APNs
    .apns-voip = APNs (VoIP)
    .fcm = FCM
    .webpush = Web Push
push-apps = { key-push-apps }
    .note = Las cifras son las de un router desde su arranque. Las métricas abarcan todos los routers.
    .empty = { apps-push.set-up }
    .app = Aplicación
    .provider = { push-provider }
    .status = { extension-state }
    .idle = Aún sin envíos
    .queued = En cola
    .sent = Enviadas
    .failed = Fallidas
push-vapid = Claves públicas de Web Push
    .note = El navegador se suscribe con la clave como `applicationServerKey`.
push-devices = Dispositivos push
    .empty = El usuario no ha registrado ningún dispositivo para sus aplicaciones.
    .app = { push-apps.app }
    .provider = { push-provider }
    .resource = Recurso
    .enabled = { extension-state.enabled }
    .registered = Registrado
    .test = Probar
push-test = Enviar notificación de prueba
    .intro = El usuario la verá. Un dispositivo VoIP recibe una llamada.
    .accepted = El proveedor aceptó la notificación.
    .failed = No se aceptó la notificación: { $cause }
push-remove-device = Quitar dispositivo push
    .intro = El dispositivo no recibirá notificaciones hasta que vuelva a registrarse.

## Room subscriptions

room-field-subscriptions = Los usuarios pueden suscribirse
    .help = { apps-mucsub.help }
    .ending = Al guardar se cancelan todas las suscripciones a esta sala.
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

## Inbox

inbox-list = { apps-inbox }
    .show = Mostrar conversaciones
    .empty = La bandeja de entrada está vacía.
    .all = Todas las conversaciones
    .only-unread = Solo no leídas
    .jid = Chat
    .body = Último mensaje
    .time = { audit.time }
    .unread = No leídos
    .muted = Silenciada
inbox-field-jid = { inbox-list.jid }
inbox-field-unread_only = { inbox-list.only-unread }
inbox-mark-read = Marcar como leída
    .intro = Pone a cero los no leídos en todos los dispositivos del usuario.

## Sending

message-send-as = Enviar como este usuario
    .intro = El destinatario ve al usuario como remitente. En el registro de auditoría figura usted.
    .sent = Se envió el mensaje. Su ID es:
message-field-payload = Otros elementos XML
    .help = Datos propios de su aplicación, como `<order xmlns='urn:example:shop' id='7'/>`.
room-send = Enviar mensaje
room-send-from = Remitente
    .help = Si está vacío, el remitente es la propia sala.

## App tokens

jwt-configure = Editar tokens de aplicación
    .keys = Claves
    .keys-note = Basta con una. También cuentan los archivos de claves de la configuración.
    .claims = Claims
jwt-field-logins = Acceder con los tokens de la aplicación
    .help = { apps-tokens.help }
jwt-field-secret = { key-authentication-jwt-secret }
    .help = { key-authentication-jwt-secret.help }
jwt-field-jwks_url = { key-authentication-jwt-jwks_url }
    .help = { key-authentication-jwt-jwks_url.help }
jwt-field-issuer = { key-authentication-jwt-issuer }
    .help = { key-authentication-jwt-issuer.help }
jwt-field-audiences = { key-authentication-jwt-audiences }
    .help = { key-authentication-jwt-audiences.help }
jwt-field-require_audience = { key-authentication-jwt-require_audience }
    .help = { key-authentication-jwt-require_audience.help }
jwt-field-username_claim = { key-authentication-jwt-username_claim }
    .help = { key-authentication-jwt-username_claim.help }
jwt-field-required_claims = { key-authentication-jwt-required_claims }
    .help = { key-authentication-jwt-required_claims.help }
jwt-test = Comprobar un token
    .intro = Carga las claves guardadas y muestra por qué se rechaza un token.
jwt-field-token = Token (opcional)
jwt-add-user = Crear usuario de aplicación
    .intro = La cuenta no tiene contraseña y puede recibir mensajes antes de su primer acceso.
jwt-revoke = Revocar tokens de aplicación
    .intro = Se cierran las sesiones del usuario y la aplicación debe emitir otro token con «iat». Para impedirle el acceso, bloquee la cuenta.
