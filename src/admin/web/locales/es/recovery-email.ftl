### Machine-translated from English.

## For users

account-recovery = Correo de recuperación
    .intro = Si olvida su contraseña, enviaremos un enlace a esta dirección. Los demás usuarios no pueden verla.
    .help = Vacíe el campo para quitar la dirección.
    .submit = Guardar dirección
    .missing = Añada un correo de recuperación por si olvida su contraseña
account-confirmation = Confirme su correo electrónico
    .intro = Los enlaces para restablecer su contraseña se enviarán a { $email }.
    .submit = Confirmar dirección
account-confirmation-email =
    El titular de { $account } en { $name } quiere recibir en esta dirección los enlaces para restablecer la contraseña.
    Para confirmarlo, abra este enlace en un plazo de { $minutes } min:

    { $link }

    Si no es su cuenta, ignore este correo.
    .subject = Confirme su correo electrónico para { $name }
account-replaced-email =
    Los enlaces para restablecer la contraseña de { $account } en { $name } ya no se envían a esta dirección.

    Si no ha hecho este cambio, otra persona tiene su contraseña. Póngase en contacto con su administrador.
    .subject = Su correo de recuperación en { $name } ha cambiado

## For administrators

user-set-recovery-email = Definir correo de recuperación
    .intro = Los enlaces para restablecer la contraseña se envían a esta dirección. No forma parte del perfil público.
    .confirmed = { $email } (confirmado por el usuario)
user-set-recovery-email-email = { account-recovery }
    .help = { account-recovery.help }
domain-adopt-emails = Adoptar direcciones de correo
    .intro = Los usuarios sin correo de recuperación recibirán los enlaces de restablecimiento en la dirección que figura ahora en su perfil. Nadie ha confirmado estas direcciones; hágalo solo si confía en ellas, por ejemplo tras una importación.
