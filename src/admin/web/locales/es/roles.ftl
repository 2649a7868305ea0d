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

tokens = { menu-page-tokens }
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
token-field-scopes = Otros derechos de un back end
    .read = Leer mensajes y listas
    .upload = Subir archivos
    .delete = Eliminar mensajes y archivos
token-field-lifetime = Validez
    .days = { $count } { $count ->
        [one] día
       *[other] días
    }
token-revoke = Revocar token
    .intro = Los tokens creados con él también dejan de valer.
totp = Segundo factor
    .off = Su contraseña basta para abrir la consola. Añada un código de una aplicación de autenticación.
    .on = La consola pide un código junto con su contraseña. Códigos de recuperación sin usar: { $count }.
totp-enable = Configurar segundo factor
    .intro = Escanee esto con su aplicación de autenticación o introduzca allí la clave. Después, los scripts necesitarán un token de API y su cliente de chat ya no ofrecerá comandos de administración.
totp-enable-code = Código de la aplicación
totp-field-code = Código de la aplicación o de recuperación
totp-codes = Códigos de recuperación
    .once = Guarde estos códigos en un lugar seguro. Solo se muestran ahora y cada uno sustituye una vez al código de la aplicación.
totp-renew = Nuevos códigos de recuperación
    .intro = Sus códigos de recuperación anteriores dejarán de funcionar.
totp-disable = Desactivar segundo factor
totp-reset = Restablecer segundo factor
    .intro = La persona podrá iniciar sesión solo con la contraseña.
