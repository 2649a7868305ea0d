### Machine-translated from English.

role = Rol
    .viewer = Observador
    .user-manager = Gestor de usuarios
    .operator = Operador
    .administrator = Administrador
    .back-end = Backend de aplicación
role-help =
    .viewer = Lee todo salvo mensajes y permisos.
    .user-manager = También gestiona usuarios, grupos y sesiones.
    .operator = También gestiona salas, bloqueos y el clúster.
    .administrator = También gestiona ajustes y permisos, y lee los archivos.
    .back-end = Solo envía mensajes, lee bandejas de entrada y gestiona salas y usuarios sin rol.
roles = Roles
    .name = { user-field-name }
    .empty = Aquí nadie tiene un rol todavía.
    .account = Usuario
    .role = Rol
    .domain = Se aplica a
    .source = Concedido por
role-source =
    .console = Un administrador
    .file = El archivo de configuración
    .provider = Un grupo de { $provider }
role-grant = Conceder rol
    .change = Cambiar rol
    .intro = El rol sustituye al anterior y el usuario deberá volver a iniciar sesión.
role-revoke = Retirar rol
    .intro = El usuario pierde el acceso a la consola y sus tokens de API dejan de funcionar.
role-field-account = Usuario
role-field-domain = Se aplica a
    .help = Un rol para un dominio no abarca nada que afecte a todo el servidor.

## API tokens

tokens = { menu-page.tokens }
    .empty = Los scripts necesitan un token para la API de Vesta o la API REST de Openfire.
    .name = Nombre
    .role = { role }
    .domain = { roles.domain }
    .creator = Creado por
    .expires = Caduca
    .last_used = Último uso
token-create = Crear token
    .once = Copie el token ahora. Solo se muestra una vez.
    .usage = Envíelo como `Authorization: Bearer TOKEN`.
token-field-name = Nombre
    .help = El script o sistema que usa el token.
token-field-lifetime = Validez
    .days = { $count } { $count ->
        [one] día
       *[other] días
    }
token-revoke = Revocar token
    .intro = Los tokens creados con él también dejan de valer.
