## Settings

key-modules-notification_settings-enabled = Respetar las conversaciones silenciadas
    .help = Una conversación silenciada no genera notificaciones push. Con una aplicación push o la bandeja de entrada, se aplica aunque la opción esté desactivada.
