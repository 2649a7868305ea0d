## Settings

key-modules-new_accounts-enabled = Limitar las cuentas nuevas
    .help = Las cuentas con un rol están exentas.
key-modules-new_accounts-strangers_per_day = Desconocidos al día para una cuenta nueva
    .help = Cuentan los mensajes, las solicitudes de contacto y las invitaciones. 0 significa sin límite.
key-modules-new_accounts-age_days = Una cuenta es nueva durante
    .help = Después ya no tiene este límite.
