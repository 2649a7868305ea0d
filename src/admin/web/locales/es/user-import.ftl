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
    .unknown-column = Columna desconocida.
    .line = Línea { $place }
    .more = y { $count } más

## Errors of the whole file

user-import-line = Línea { $line }: { $rest }
user-import-empty = El archivo está vacío.
user-import-spreadsheet = Es una hoja de cálculo. Guárdela como CSV.
user-import-compressed = El archivo está comprimido. Descomprímalo con gunzip.
user-import-ldif = Es un archivo LDIF. Exporte un CSV con `csvde -f users.csv -r objectCategory=user` o conecte el directorio por LDAP.
user-import-xml = Es XML o HTML. Guarde la hoja como CSV o lea la exportación de un servidor con `vesta import xep0227`.
user-import-json = Es JSON. Conviértalo en CSV con encabezado, por ejemplo con el filtro @csv de jq.
user-import-no-logon-names = La lista no tiene nombres de inicio de sesión. Añada la columna «Pre-Windows 2000 Logon Name» a la vista y expórtela de nuevo.
user-import-large = El archivo tiene { $count } usuarios. Divídalo en archivos de 2000 como máximo.
user-import-mixed = El archivo solo está en parte en { $encoding }. Guárdelo como UTF-8.
user-import-columns = Las columnas { $first } y { $second } significan lo mismo. Deje solo una.
user-import-header = Falta la cabecera con las columnas `username` y `password`.
user-import-quote = Hay unas comillas sin cerrar.

## Reasons in the report

user-import-encoding = El archivo no es UTF-8 y se ha leído como Windows-1252 (Europa occidental).
user-import-many-fields = La línea tiene más campos que la cabecera. Ponga entre comillas los campos con { $separator }.
user-import-one-field = La línea solo tiene un campo. El separador de la cabecera es { $separator }.
user-import-repeated-header = La línea repite la cabecera.
user-import-above-header = La línea está encima de la cabecera. Si es un usuario, muévala debajo.
user-import-no-name = El nombre de usuario está vacío.
user-import-address = La dirección no es válida ({ $cause }).
user-import-no-password = La contraseña está vacía.
user-import-bad-password = { $rest }
user-import-other-domain = No puede crear usuarios con contraseña en { $domain }.
user-import-duplicate = El usuario también está en la línea { $line }.
user-import-exists = El usuario ya existe.
user-import-updated = El usuario recibe la contraseña y el perfil del archivo.
user-import-no-rows = No hay filas después del encabezado.
user-import-other-column = En su lugar se usa la columna { $column }.
user-import-no-heading = La columna no tiene título.
user-import-few-fields = Hay menos campos que en el encabezado. Escriba { $separator } también para un campo vacío.
user-import-stray-quote = Hay texto tras las comillas de cierre. Duplique las comillas dentro de un campo.
user-import-password-quotes = La contraseña tiene comillas sin pareja, simples o tipográficas. Póngala entre comillas dobles rectas.
user-import-password-spaces = Los espacios antes o después de la contraseña forman parte de ella.
user-import-cell-password = No se puede usar la contraseña: { $rest }
user-import-cell-name = Se rechaza el nombre de usuario: { $rest }
user-import-cell-profile = Se omite un nombre o una dirección de correo: { $rest }
user-import-null = El texto indica que falta el valor. Rellene la celda.
user-import-formula = Es un error o una fórmula. Dé formato de texto a la columna y vuelva a escribir el valor.
user-import-number = El valor se convirtió en número o fecha. Dé formato de texto a la columna y vuelva a escribirlo.
user-import-mask = La exportación ocultó el valor. Rellene la celda o quite la columna.
user-import-hash = Parece un hash. Si es la propia contraseña, llame a la columna «verbatim password».
user-import-only-hash = El archivo solo tiene un hash de la contraseña. Quite la columna de contraseñas.
user-import-openfire = Openfire guarda esta contraseña cifrada o como hash. Use `vesta import openfire`.
user-import-initial-account = Es la cuenta inicial de Openfire, cuya contraseña es pública.
user-import-controls = Se sustituyen los caracteres de control del nombre o del correo.
user-import-not-user = No es un usuario, sino un equipo, un grupo u otro objeto del directorio.
user-import-guest = Un invitado de otra organización.
user-import-example = La fila de ejemplo de la plantilla.
user-import-sign-in-domain = El dominio de inicio de sesión { $old } se sustituye por { $new }.
user-import-disabled = Bloqueada, porque en el archivo la cuenta está desactivada o caducada.
user-import-unknown-state = Bloqueada, porque no se reconoce el valor de la columna { $column }. Desbloquee la cuenta si está en uso.
user-import-no-state = Sin bloquear, porque el archivo no indica qué cuentas están desactivadas.
user-import-expiry = La cuenta ya no caduca. Bloquéela en esa fecha.
user-import-needs-password = El archivo no tiene contraseña. La cuenta necesita una nueva o un proveedor externo.
user-import-updated-profile = El usuario recibe el perfil del archivo y conserva su contraseña.
user-import-refused-name = La dirección no es válida ({ $cause }). Cambie el nombre en el archivo.
