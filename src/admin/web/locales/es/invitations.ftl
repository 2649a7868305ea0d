### Machine-translated from English.

invitations = Invitaciones abiertas
    .empty = No hay invitaciones abiertas.
    .user_name = Nombre de usuario
    .creator = Creada por
    .expires = Caduca
    .any-name = Sin fijar
    .by-script = Línea de comandos o API
invitations-off = Permitir invitaciones
    .accounts = Las invitaciones no pueden crear cuentas en este dominio hasta que un administrador lo permita.
    .enabled = Las invitaciones están desactivadas en este dominio.
invite-create = Crear invitación
    .intro = Obtendrá un enlace con el que una persona puede crear una cuenta, en el navegador o en una aplicación de chat.
invite-create-user_name = Nombre de usuario
    .help = Déjelo vacío para que la persona lo elija.
invite-created = La invitación está lista
    .intro = Envíe este enlace a la persona o deje que escanee el código. Solo se muestra ahora.
    .for-apps = Enlace directo para aplicaciones de chat
invite-revoke = Revocar
    .title = Revocar invitación
    .intro = El enlace dejará de funcionar.
    .choose = Elija primero una invitación de la lista.

## The account page

account-site = Página de la cuenta
    .note = Aquí los usuarios editan su perfil, revocan dispositivos y exportan sus datos.
    .url = Dirección
    .password_change = Cambio de contraseña
    .reset_by_email = Restablecimiento por correo
    .account_deletion = Eliminación de la cuenta
    .no-url = Los enlaces a las páginas de los usuarios necesitan los ajustes `web.public_url` y `account_pages.enabled`.

## Password reset

user-reset-link = Crear enlace de restablecimiento
    .intro = Con este enlace, el usuario puede elegir una nueva contraseña una vez. La actual funciona hasta entonces. Los enlaces anteriores dejan de funcionar.
    .submit = Crear enlace
    .created = El enlace está listo
    .result = Entregue este enlace solo al titular de { $account }. Solo se muestra ahora.
user-reset-link-account = Usuario
mail-test = Enviar correo de prueba
    .intro = Comprueba el servidor de correo que envía los enlaces de restablecimiento.
mail-test-recipient = Correo electrónico
mail-test-email = { $name } puede enviar correo a través de este servidor.
    .subject = Correo de prueba de { $name }

## Single sign-on

account-redirect-uri = Para la página de cuenta de los usuarios, añada también esta:
registrations = { menu-page-registrations }
    .empty = Ningún registro espera aprobación. Puede exigirla en los ajustes.
    .account = { user-field-account }
    .requested = Solicitado
    .waiting = Registros que esperan aprobación: { $count }
registration-approve = Aprobar
    .intro = La persona podrá iniciar sesión con la contraseña que eligió.
registration-reject = Rechazar
    .intro = El nombre vuelve a quedar libre.
logo-upload = Subir logotipo
    .intro = Las páginas de cuenta lo muestran junto al nombre del servicio.
logo-upload-image = { key-account_pages-logo }
    .help = { key-account_pages-logo.help }
logo-remove = Quitar logotipo
