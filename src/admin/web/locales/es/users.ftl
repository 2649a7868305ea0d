### Machine-translated from English.

users = { menu-page-users }
    .empty = Este dominio aún no tiene usuarios.
    .account = Nombre de usuario
    .name = { user-field-name }
    .email = { user-field-email }
    .online = Presencia
    .status = Estado
    .last_seen = Última actividad
    .created = Creación
    .any-presence = Conectados y desconectados
    .any-status = Activos y bloqueados
user-state =
    .active = Activo
    .locked = Bloqueado
    .online = Conectado
    .offline = Desconectado
user-tab =
    .overview = Resumen
    .logins = Inicios de sesión
    .groups = Grupos
    .sessions = Sesiones
    .devices = Dispositivos
    .contacts = Contactos
    .files = Archivos
    .data = Propiedades y datos
    .trace = Traza
    .inbox = { apps-inbox }
    .rooms = { rooms }
user-show = Cuenta
    .no-role = Usuario normal
    .domain-role = { $role } de { $domain }
    .server-role = { $role } de todos los dominios
    .now = Ahora
    .client = Último cliente
    .offline-messages = Mensajes pendientes

## Creation and profile

user-add = Crear usuario
user-add-account = { users.account }
user-add-password = Contraseña
user-update = Editar usuario
user-field-vcard = vCard en XML
user-field-account = Usuario
user-field-name = Nombre completo
user-field-email = Correo electrónico
user-field-nickname = Apodo
user-field-phone = Teléfono
user-field-organisation = Organización
user-field-title = Cargo
user-field-locked = { user-state.locked }
    .help = Un usuario bloqueado no puede iniciar sesión.

## Password, lock and provider

user-passwd = Establecer contraseña
    .intro = Se cierra la sesión del usuario en todos sus dispositivos.
user-field-password = Nueva contraseña
user-lock = Bloquear
    .intro = Un usuario bloqueado pierde todas sus sesiones y no puede iniciar otras. Sus datos se conservan.
user-lock-duration = Duración
    .open = Hasta el desbloqueo
    .until = hasta
user-unlock = Desbloquear
    .intro = Un usuario desbloqueado puede volver a iniciar sesión.
user-set-provider = Cambiar proveedor de acceso
    .intro = El usuario con el mismo nombre en el nuevo proveedor recibe los datos y el rol concedido. Se anulan la contraseña anterior y todas las sesiones.
    .no-other = Este dominio no tiene otro proveedor. Configure uno en «{ menu-section.access }».
user-field-provider = Proveedor de acceso
    .internal = Contraseña en este servidor
    .ldap = Directorio LDAP
    .oidc = { menu-page-oidc }
    .plugin = Complemento
    .kerberos = Kerberos
    .jwt = { menu-page-jwt }

## Rename

user-rename = Renombrar
    .intro = El usuario conserva su contraseña, contactos, salas y mensajes, y debe iniciar sesión con el nuevo nombre.
user-field-new_name = { users.account }

## Export, deletion and erasure

user-export = Exportar datos
    .intro = Un archivo ZIP con todo sobre el usuario, incluidos mensajes y archivos. La exportación queda registrada.
    .submit = Descargar
user-remove = Eliminar
    .intro = La cuenta se elimina con sus contactos, mensajes y archivos. Otros usuarios y salas conservan sus copias de los mensajes.
user-erase = Borrar todos los datos personales
    .intro = Elimina la cuenta y también sus mensajes en salas y archivos ajenos, sus entradas en listas de contactos y su nombre en el registro de auditoría.
    .submit = Borrar
user-field-keep_conversations = Los demás conservan sus conversaciones
user-erased = Se han borrado los datos de { $account }.
user-erased-counts = Archivos: { $files }. Entradas en listas de contactos: { $entries }. Mensajes en otros lugares: { $messages }.
