### Machine-translated from English.

federation-list = Servidores y componentes
    .empty = No hay conexión con otro servidor ni con un componente.
    .peer = Servidor
    .local = Dominio propio
    .status = Estado
    .outgoing = Saliente
    .incoming = Entrante
    .queued = En cola
    .component = Componente
    .settings = Ajustes de federación
federation-status =
    .connected = Conectado
    .connecting = Conectando
    .failing = Inaccesible
    .idle = Inactivo
federation-proof =
    .certificate = Certificado
    .dialback = Dialback
    .secret = Secreto compartido
federation-test = Probar conexión
    .intro = Conecta con otro servidor y muestra cada paso. Puede tardar 25 segundos.
    .result = Conexión con { $peer }
federation-test-peer = Dominio del otro servidor
federation-test-local = Conectar desde
federation-off = La federación está desactivada. Para activarla, ponga `federation.starttls = [":5269"]` en el archivo de configuración y reinicie.
