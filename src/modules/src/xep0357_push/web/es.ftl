## Settings

key-modules-push-enabled = Enviar notificaciones push
    .help = Despierta las aplicaciones móviles al llegar un mensaje.
key-modules-push-include_sender = Incluir el remitente
    .help = El servidor push de la aplicación sabrá quién escribió.
key-modules-push-include_body = Incluir el texto
    .help = El servidor push recibe los primeros 200 caracteres de los mensajes sin cifrar.
key-modules-push-body_placeholder = Texto en lugar del mensaje
    .help = Algunas aplicaciones de iOS solo despiertan si la notificación tiene texto.
key-modules-push-errors_max = Errores push antes de desistir
    .help = El registro del dispositivo se elimina tras tantos errores permanentes seguidos.
key-modules-push-registrations_max = Dispositivos push por usuario
    .help = Uno más sustituye al más antiguo.
key-modules-push-subdomain = Subdominio del servicio push
    .help = Los dispositivos se registran allí. No necesita registro DNS.
key-modules-push-share_tokens = Varias cuentas en un dispositivo
    .help = Si se desactiva, la cuenta que registra un token de dispositivo se queda con él.

## Pages and forms

apps-state =
    .on = { extension-state.enabled }
    .off = { extension-state.disabled }
    .failing = { extension-state.failing }
    .unknown = Desconocido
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
menu-page-apps = Chat en aplicaciones
user-devices = Cifrado y notificaciones push
    .empty = Ningún dispositivo ha publicado una clave ni se ha registrado para notificaciones push.
    .kind = Tipo
    .label = { user-clients.device }
    .id = ID del dispositivo o servicio push
    .omemo = Clave OMEMO
    .push = Registro push

## Audit log

audited-push-test = { $actor } envió una notificación de prueba a { $account }
audited-push-remove-device = { $actor } quitó un dispositivo push de { $account }

## Notices

push-app-missing = { $host } no tiene ninguna aplicación en push.apps, o modules.push está desactivado.
push-device-not-found = { $account } no tiene el dispositivo push «{ $id }».
push-device-removed = Se quitó el dispositivo push.
