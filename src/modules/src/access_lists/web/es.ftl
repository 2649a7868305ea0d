## Settings

key-modules-access_lists-enabled = Aplicar las listas de acceso
    .help = Las dos listas valen para todos los usuarios del dominio.
key-modules-access_lists-blocked = Direcciones y dominios bloqueados
    .help = Ellos y los usuarios no pueden comunicarse. Incluye los subdominios.
    .words = blacklist
key-modules-access_lists-allowed = Direcciones y dominios permitidos
    .help = Si no está vacío, son los únicos accesibles fuera del dominio.
    .words = whitelist
