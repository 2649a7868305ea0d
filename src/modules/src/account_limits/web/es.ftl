## Settings

key-modules-account_limits-enabled = Aplicar los límites de cuentas concretas
    .help = Las entradas se definen en el archivo de configuración.
key-modules-account_limits-overrides = Límites de cuentas y grupos concretos
    .help = Sesiones y salas, por ejemplo de un bot.
