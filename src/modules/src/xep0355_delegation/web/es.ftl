## Settings

key-modules-delegation-enabled = Permitir delegar en componentes
    .help = Un componente responde a las peticiones configuradas en lugar del servidor.
