## The page "Chat in apps"

apps = Funciones para el chat de su propia aplicación. Están desactivadas hasta que las configure.
    .turn-on = Activar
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

## Room subscriptions

room-field-subscriptions = Los usuarios pueden suscribirse
    .help = { apps-mucsub.help }
    .ending = Al guardar se cancelan todas las suscripciones a esta sala.

## Sending

message-field-payload = Otros elementos XML
    .help = Datos propios de su aplicación, como `<order xmlns='urn:example:shop' id='7'/>`.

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
