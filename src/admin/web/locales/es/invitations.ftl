### Machine-translated from English.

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
logo-upload = Subir logotipo
    .intro = Las páginas de cuenta lo muestran junto al nombre del servicio.
logo-upload-image = { key-account_pages-logo }
    .help = { key-account_pages-logo.help }
logo-remove = Quitar logotipo
