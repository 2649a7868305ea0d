## Settings

key-modules-upload-enabled = Permitir subir archivos
    .help = Los usuarios pueden compartir imágenes y archivos. Requiere una dirección web pública.
    .words = HTTP file upload, attachments
key-modules-upload-url = Dirección web de los archivos
    .help = Como `https://files.example.com`. Si está vacía, se usa la dirección pública del acceso web.
key-modules-upload-file_bytes_max = Tamaño máximo de archivo
    .help = Los archivos mayores se rechazan.
    .words = upload limit, plugin.httpfileupload.maxFileSize
key-modules-upload-account_bytes_max = Almacenamiento por usuario
    .help = La cuota para todos los archivos de un usuario.
key-modules-upload-keep_seconds = Conservar archivos durante
    .help = 0 los conserva hasta que se borre la cuenta.
    .words = retention, expiry
key-modules-upload-slot_seconds = Plazo para iniciar una subida
    .help = Desde la petición del cliente.

## Pages and forms

user-files = Archivos subidos
    .note = Cada consulta de esta lista queda registrada.
    .empty = Este usuario no tiene archivos subidos.
    .name = Archivo
    .size = Tamaño
    .expires = Caduca

## Audit log

audited-user-files = { $actor } consultó los archivos de { $account }
audited-user-upload = { $actor } inició una subida para { $account }
audited-user-delete-file = { $actor } eliminó un archivo de { $account }

## Notices

upload-deleted = Se eliminó el archivo.
upload-not-found = No existe el archivo «{ $id }».
