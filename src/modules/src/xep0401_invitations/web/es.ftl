## Settings

key-modules-invitations-enabled = Permitir enlaces de invitación
    .help = Los usuarios pueden crear enlaces que convierten al destinatario en su contacto.
key-modules-invitations-accounts = Quién puede invitar a nuevos usuarios
    .help = Sus invitaciones pueden crear una cuenta aunque el registro esté desactivado.
    .nobody = Nadie
    .administrators = Administradores
    .users = Todos los usuarios
key-modules-invitations-administrators = Administradores de invitaciones
    .help = Cuentan como administradores al invitar desde un cliente de chat.
key-modules-invitations-valid_days = Las invitaciones caducan tras
    .help = Después, un enlace sin usar deja de funcionar.
key-modules-invitations-open_max = Invitaciones abiertas por usuario
    .help = Máximo de enlaces sin usar de un usuario.

## Pages and forms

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
account-site = Página de la cuenta
    .note = Aquí los usuarios editan su perfil, revocan dispositivos y exportan sus datos.
    .url = Dirección
    .password_change = Cambio de contraseña
    .reset_by_email = Restablecimiento por correo
    .account_deletion = Eliminación de la cuenta
    .no-url = Los enlaces a las páginas de los usuarios necesitan los ajustes `web.public_url` y `account_pages.enabled`.
menu-page-invitations = Invitaciones

## Audit log

audited-invite-create = { $actor } creó una invitación para { $invited }
audited-invite-revoke = { $actor } revocó una invitación a { $domain }

## Notices

invitation-accounts-disabled = { invitations-off.accounts }
invitation-domain-too-long = El dominio es demasiado largo para tener invitaciones.
invitation-limit-reached = Hay demasiadas invitaciones abiertas. Revoque algunas primero.
invitation-name-invalid = { account-error.user-name }
invitation-name-repeated = El nombre de usuario se indicó dos veces.
invitation-name-taken = { account-error.name-taken }
invitation-not-found = Esta invitación ya no está abierta.
invitation-revoked = Se revocó la invitación.
