acme-binding-required = La CA exige vincular una cuenta externa. Configure `acme.eab_key_id` y `acme.eab_key_file`.
acme-challenge-failed = { $cause }. El puerto 80 de este nombre debe llegar a este servidor.
acme-delayed = El límite de la CA retrasa la solicitud de { $domain } hasta { $date } { $time } UTC.
acme-not-used = { $domain } no obtiene su certificado por ACME.
acme-retrying = Contactando ahora con la CA para { $domain }.
acme-timed-out = La solicitud agotó el tiempo de espera.
acme-unreachable = No se puede acceder al servidor ACME: { $cause }
analytics-refreshed = Se han actualizado las cifras de hoy.
announcement-removed = Se ha quitado el mensaje.
announcement-saved = Se ha guardado el mensaje.
archive-account-missing = `with` necesita una cuenta.
archive-ambiguous = Elija participantes o una sala.
archive-position-invalid = Posición no válida.
archive-reason-missing = Indique un motivo.
archive-search-empty = Indique una cuenta, una sala o un texto.
ban-added = Se bloqueó { $network }.
ban-lifted = { $network } ya no está bloqueada.
broadcast-sent = Se ha enviado el mensaje a { $count ->
        [one] 1 sesión
       *[other] { $count } sesiones
    }.
certificate-expired = El certificado caducó el { $date }.
certificate-in-container = Es un archivo { $format }. Conviértalo con `{ $command }`.
certificate-in-file = { certificate-advice.file }
certificate-in-keystore = Es un almacén de claves de Java. Exporte el certificado y su clave como PEM.
certificate-is-ca = Es autofirmado y está marcado como CA.
certificate-is-request = Es una solicitud de firma. Suba el certificado emitido para ella.
certificate-issuer-unknown = Es autofirmado o su CA no es de confianza.
certificate-missing = Los archivos no contienen ningún certificado.
certificate-not-found = No hay ningún certificado para { $domain }.
certificate-not-yet-valid = El certificado no es válido antes del { $date } { $time } UTC.
certificate-removed = Se eliminó el certificado subido de { $domain }.
certificate-shared = Otros dominios dependen del certificado de { $domain }. Consulte a un administrador de todos los dominios.
certificate-storage-full = El total de certificados subidos no puede superar 4 MiB.
certificate-stored = Se guardó el nuevo certificado de { $domain }. Aún no lo han confirmado todos los nodos.
certificate-too-large = El certificado con su cadena y su clave no puede superar 32 KiB.
certificate-unnamed = El certificado no tiene nombre alternativo del sujeto y los clientes lo rechazarían.
certificate-unreadable = El archivo está dañado o no es un certificado ni una clave privada en PEM o DER.
certificate-unusable = No se puede usar el certificado: { $cause }.
certificate-upload-not-found = { $domain } no tiene ningún certificado subido.
certificate-uploaded = { $domain } usa el nuevo certificado.
certificate-uploaded-partly = { $domain } usa el nuevo certificado. Certificados omitidos por ser ajenos a su cadena: { $count }.
certificate-version-1 = Es de la versión 1 de X.509, que no puede contener un nombre DNS.
certificate-wrong-name = El certificado es para { $names }, no para { $domain }.
certificate-wrong-usage = El certificado no está emitido para servidores TLS.
check-timed-out = Sin respuesta a tiempo.
cluster-cache-cleared = Se están vaciando las cachés.
cluster-reshard-started = El número de fragmentos se ha fijado en { $count }.
cluster-restarting = Reiniciando { $count ->
        [one] 1 nodo
       *[other] { $count } nodos
    }.
cluster-size-removed = El clúster no tiene tamaño máximo.
cluster-size-saved = El clúster tiene como máximo { $count ->
        [one] 1 enrutador
       *[other] { $count } enrutadores
    }.
cluster-size-zero = Un clúster necesita al menos un enrutador.
cluster-stopping = Deteniendo { $count ->
        [one] 1 nodo
       *[other] { $count } nodos
    }.
dialback-started = El otro servidor no aceptó el certificado de { $local }; se intenta dialback.
dialback-succeeded = El dialback ha funcionado.
dns-lookup-failed = No se puede resolver { $name }: { $cause }
dns-timed-out = El servidor DNS no respondió a tiempo.
domain-not-local = { $local } no es un dominio de este servidor.
durability-no-standby = PostgreSQL, sin réplica síncrona. Una conmutación puede perder los últimos cambios.
durability-sqlite = SQLite, sin segunda copia
durability-standby = PostgreSQL, con réplica síncrona
durability-neon = Neon, con un cuórum de safekeepers
federation-disabled = { federation-off }
ip-address-invalid = "{ $text }" no es una dirección IP.
last-manager = Ningún otro gestor de conexiones podría recibir a los clientes.
last-router = El último enrutador no puede abandonar el clúster. Deténgalo en su lugar.
manager-draining = { $manager } se está vaciando.
manager-not-found = No existe el gestor de conexiones "{ $manager }".
message-sent = Se ha enviado el mensaje a { $to }.
online-state-needs-upgrade = El estado de conexión se desconoce hasta que todos los enrutadores estén actualizados.
outcomes-poor = { $failed } con error y { $slow } con retraso, de { $total } en dos minutos
peer-accepted = El otro servidor aceptó el certificado de { $local }.
peer-certificate-tolerated = TLS está activo; la política acepta un certificado no válido: { $rest }
peer-certificate-valid = TLS está activo y el certificado es válido para { $remote }.
peer-connected-starttls = Conectado a { $address }, para STARTTLS.
peer-connected-tls = Conectado a { $address }, para TLS directo.
peer-connecting = Aún se está conectando con { $peer }. La lista mostrará el resultado.
peer-denied = Los ajustes de federación no permiten { $peer }.
peer-failed = { $rest }
peer-handshake-failed = Falló la negociación TLS: { $cause }.
peer-is-local = { $peer } es un dominio de este servidor.
peer-ready = La conexión está lista; opciones: { $options }.
peer-records-found = Registros SRV utilizables de { $domain }: { $count }.
peer-route-static = Una ruta estática sustituye al DNS para { $remote }.
peer-unreachable = No se puede conectar con { $host } en { $address }: { $cause }.
peer-untrusted = El certificado no es válido para { $remote }: { $rest }
peer-without-address = { $host } no tiene dirección en el DNS.
peer-without-service = Los registros SRV de { $remote } indican que no se federa.
peer-without-tls = El otro servidor no ofrece TLS.
period-reversed = El último día es anterior al primero.
private-key-ambiguous = Los archivos contienen más de una clave privada.
private-key-encrypted = La clave tiene contraseña. Quítela con `{ $command }`.
private-key-mismatch = La clave no corresponde al certificado.
private-key-missing = Elija también el archivo con la clave privada.
private-key-unsupported = La clave debe ser RSA de 2048 a 8192 bits, ECDSA con P-256, P-384 o P-521, o Ed25519.
reshard-in-progress = Ya hay un cambio del número de fragmentos en curso. Consulte `vesta ctl cluster status`.
reshard-needs-cluster = Un proceso único elige su número de fragmentos. Solo se puede cambiar en un clúster.
reshard-needs-upgrade = La versión de estos nodos no puede cambiar el número de fragmentos. Actualícelos primero: { $nodes }.
router-answer-unreadable = No se puede leer la respuesta de un enrutador: { $cause }.
router-leaving = { $router } está cediendo sus fragmentos.
router-not-found = No existe el enrutador "{ $router }".
search-index-off = Este servidor no tiene índice, así que las búsquedas ya incluyen los mensajes antiguos.
search-index-required = Buscar texto requiere storage.search_index. Sin él, indique una cuenta o una sala.
search-index-started = La indexación ha comenzado. El registro avisará cuando termine.
session-closed = Se ha cerrado { $session }.
session-not-found = No existe la sesión { $session }.
session-query-needs-upgrade = Podrá buscar, filtrar y ordenar cuando todos los enrutadores estén actualizados.
shard-count-invalid = El número de fragmentos debe estar entre 1 y { $max }.
trace-limit-reached = Hay demasiadas trazas en curso.
trace-export-too-long = Las trazas se pueden exportar durante un día como máximo.
trace-started = Se ha iniciado la traza de { $account }.
trace-stopped = Se ha detenido la traza de { $account }.
trace-too-long = Una traza puede durar una hora como máximo.
job-not-found = Ninguna tarea tiene este nombre.
job-postponed-too-long = Una tarea puede esperar como máximo { $max } minutos.
jobs-need-upgrade = Las tareas se podrán gestionar cuando todos los routers estén actualizados.
