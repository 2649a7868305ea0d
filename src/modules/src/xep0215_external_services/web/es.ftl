## Settings

key-modules-external_services-enabled = Ofrecer servidores para llamadas
    .help = Los clientes los necesitan para llamar a través de cortafuegos.
    .words = external service discovery, media proxy, Jingle
key-modules-external_services-services = Servidores STUN y TURN
    .help = Como `stun:turn.example.com` o `turn:turn.example.com:3478`. TURN necesita el secreto de abajo.
key-modules-external_services-secret = Secreto TURN
    .help = Compartido con los servidores TURN.
key-modules-external_services-secret_file = Archivo con el secreto TURN
    .help = Mantiene el secreto fuera del archivo de configuración.
key-modules-external_services-credentials_seconds = Las credenciales TURN caducan tras
    .help = Después, los clientes piden otras.
