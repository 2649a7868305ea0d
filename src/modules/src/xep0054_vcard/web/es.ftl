## Settings

key-modules-vcard-enabled = Ofrecer perfiles
    .help = Los usuarios pueden publicar nombre, foto y datos de contacto como vCard.
key-modules-vcard-read_only = Perfiles de solo lectura
    .help = Solo los administradores y el directorio pueden cambiar los perfiles.
key-modules-vcard-publish_app_contact_details = Publicar los datos de contacto de una app
    .help = Todos pueden leer los correos y teléfonos que ha definido un back end o un token de inicio de sesión.
key-modules-vcard-bytes_max = Tamaño máximo del perfil
    .help = Incluye la foto, salvo que sea el avatar actual.

## Pages and forms

user-profile = Perfil
user-set-profile = Editar perfil
    .directory = El directorio LDAP puede sobrescribir sus cambios.
user-set-vcard = Editar vCard

## Audit log

audited-user-set-profile = { $actor } editó el perfil de { $account }
audited-user-set-vcard = { audited-user-set-profile }

## Notices

vcard-disabled = Los perfiles están desactivados en { $domain }, por lo que no se pueden guardar nombres ni correos.
vcard-invalid = El elemento debe ser <vCard xmlns='vcard-temp'>.
vcard-profile-saved = Se ha guardado el perfil de { $account }.
vcard-saved = Se ha guardado la vCard de { $account }.
vcard-too-large = El perfil supera los { $count } bytes.
