### Machine-translated from English.

user-import = Importar usuarios
user-import-file = Archivo CSV
    .help = Hasta 2000 usuarios. La primera línea nombra las columnas: `username` y `password` y, opcionalmente, `name` y `email`. También sirven las exportaciones de Active Directory.
user-import-overwrite = Actualizar usuarios existentes
    .help = Reciben la contraseña, el nombre y el correo del archivo. El archivo puede bloquearlos, pero no desbloquearlos.
user-import-dry_run = Solo comprobar el archivo
user-import-report = Informe de importación
    .created = { $count } { $count ->
        [one] usuario creado
       *[other] usuarios creados
    }.
    .checked = No se ha cambiado nada. La importación crearía { $count } { $count ->
        [one] usuario
       *[other] usuarios
    }.
    .outcome = Resultado
    .reason = Motivo
    .subjects = Lugar en el archivo
    .changed = Cambiados: { $count }
    .skipped = Omitidos: { $count }
    .more = y { $count } más

## Errors of the whole file

## Reasons in the report
