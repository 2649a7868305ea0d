## Settings

key-modules-registration-enabled = Permitir el registro desde clientes de chat
    .help = Los usuarios pueden borrar su cuenta, y cualquiera puede darse de alta si el ajuste siguiente lo permite.
    .words = inband account registration, in-band, self-registration, signup, register.inband
key-modules-registration-new_accounts = Cualquiera puede crear una cuenta
    .help = Solo se aplica si se permite el registro desde clientes de chat.
    .words = inband account registration, register.inband
key-modules-registration-approval = Las cuentas nuevas necesitan aprobación
    .help = Esperan en Usuarios › Registros. Las personas invitadas no la necesitan.
key-modules-registration-password_change = Los usuarios pueden cambiar su contraseña
    .help = Funciona aunque el registro esté desactivado.
    .words = register.password
key-modules-registration-account_deletion = Los usuarios pueden eliminar su cuenta
    .help = Funciona aunque el registro esté desactivado. Excluye a los administradores y a los usuarios del directorio.
key-modules-registration-instructions = Instrucciones de registro
    .help = Los clientes muestran este texto en el formulario de registro.

## Pages and forms

registration-approve = Aprobar
    .intro = La persona podrá iniciar sesión con la contraseña que eligió.
registration-reject = Rechazar
    .intro = El nombre vuelve a quedar libre.
menu-page-registrations = Registros

## Audit log

audited-registration-approve = { $actor } aprobó el registro de { $account }
audited-registration-reject = { $actor } rechazó el registro de { $account }

## Notices

registration-not-found = Ningún registro de { $account } espera aprobación.
registration-name-taken = El nombre { $account } ya está ocupado. Rechace este registro.
registration-rejected = Se rechazó el registro de { $account }.
