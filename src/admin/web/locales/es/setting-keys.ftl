### Machine-translated from English.

### The label and explanation of each configuration key. `.words` has further search terms, such as Openfire's names.

## authentication

key-authentication-providers = Métodos de acceso
    .help = Se prueban en este orden. Configure LDAP o el inicio único antes de elegirlos. Los invitados necesitan un dominio propio.
    .words = anonymous login, SASL mechanisms, xmpp.auth.anonymous, provider.auth.className
    .internal = Contraseñas de Vesta
    .ldap = Directorio LDAP
    .oidc = Inicio de sesión único
    .plugin = Complemento
    .kerberos = Kerberos
    .certificate = Certificados de cliente
    .anonymous = Invitados anónimos
    .jwt = { menu-page-jwt }
key-authentication-scram_iterations = Rondas de hash de contraseñas
    .help = Iteraciones SCRAM para contraseñas nuevas, al menos 10.000. Los clientes las calculan en cada acceso.
    .words = sasl.scram-sha-1.iteration-count
key-authentication-partial_verifiers = Aceptar hashes de contraseña importados
    .help = Pueden acceder las cuentas con hashes de solo algunos mecanismos SCRAM. Cualquiera puede averiguar entonces que existen.
key-authentication-password_length_min = Longitud mínima de contraseña
    .help = En caracteres. Las contraseñas existentes siguen siendo válidas.
    .words = password policy
key-authentication-web_password_length_min = Longitud de contraseña en páginas web
    .help = El mínimo en la consola, en las páginas de cuenta y en la página de chat.
key-authentication-password_deny_list = Contraseñas prohibidas
    .help = Se rechazan como contraseñas nuevas, sin distinguir mayúsculas.
    .words = password policy
key-authentication-password_deny_list_file = Archivo de contraseñas prohibidas
    .help = Una por línea, hasta 64 MiB.
key-authentication-password_mechanisms = Métodos de acceso con contraseña
    .help = Sin ninguno, los clientes necesitan Kerberos, un certificado o un token.
    .words = sasl.mechs
    .scram = SCRAM
    .plain = PLAIN
key-authentication-allowed_networks = Redes de clientes permitidas
    .help = Si hay alguna, los clientes solo pueden acceder desde estos rangos de direcciones.
    .words = xmpp.client.login.allowed
key-authentication-blocked_networks = Redes de clientes bloqueadas
    .help = Los clientes no pueden acceder desde estos rangos de direcciones.
    .words = xmpp.client.login.blocked
key-authentication-sasl2 = Ofrecer acceso más rápido
    .help = Los clientes modernos se conectan en menos pasos, con SASL2 y Bind 2.
key-authentication-token_lifetime = Recordar dispositivos sin uso durante
    .help = Tiempo en que un dispositivo puede acceder con su token FAST. 0 desactiva estos tokens.
key-authentication-external_token_lifetime = Reconfirmar accesos externos tras
    .help = Un dispositivo que accedió por LDAP, inicio único o certificado debe repetirlo entonces.
key-authentication-client_ca_file = CA de certificados de cliente
    .help = Un archivo PEM, necesario para acceder con certificado.
    .words = mutual authentication, truststore
key-authentication-tls_version_min = Versión mínima de TLS
    .help = Los clientes con una versión anterior no pueden conectarse.
    .words = SSL, encryption protocols
key-authentication-require_channel_binding = Exigir vinculación de canal
    .help = Solo permite accesos vinculados a la conexión TLS. Los navegadores no pueden hacerlo.
key-authentication-require_post_quantum = Exigir intercambio de claves poscuántico
    .help = Los clientes sin X25519MLKEM768 no pueden conectarse.

## authentication.ldap

key-authentication-ldap-preset = Tipo de directorio
    .help = Al guardar, define los filtros y atributos que no se hayan cambiado.
    .generic = Otro
    .active-directory = Active Directory
    .openldap = OpenLDAP
    .freeipa = FreeIPA
    .lldap = LLDAP
key-authentication-ldap-urls = Servidores de directorio
    .help = Por orden de preferencia, como `ldaps://dc1.example.com`.
    .words = ldap.host, ldap.port
key-authentication-ldap-starttls = Usar StartTLS
    .help = Sin él, las conexiones `ldap://` envían contraseñas sin cifrar.
    .words = ldap.startTlsEnabled
key-authentication-ldap-ca_file = CA del directorio
    .help = Un archivo PEM. Por defecto se confía en las CA del sistema.
key-authentication-ldap-bind_dn = Cuenta de servicio
    .help = El DN que busca en el directorio. Si está vacío, la búsqueda es anónima.
    .words = administrator DN, ldap.adminDN
key-authentication-ldap-bind_password = Contraseña de la cuenta de servicio
    .help = No se vuelve a mostrar.
    .words = ldap.adminPassword
key-authentication-ldap-bind_password_file = Archivo con la contraseña de servicio
    .help = Mantiene el secreto fuera del archivo de configuración.
key-authentication-ldap-base_dn = DN base
    .help = Los usuarios se buscan bajo esta entrada.
    .words = ldap.baseDN
key-authentication-ldap-user_filter = Filtro de usuarios
    .help = Selecciona las entradas que son usuarios.
    .words = ldap.searchFilter
key-authentication-ldap-username_attribute = Atributo del nombre de usuario
    .help = Normalmente `uid`, o `sAMAccountName` en Active Directory.
    .words = ldap.usernameField
key-authentication-ldap-username_suffix = Sufijo del nombre de usuario
    .help = Sigue al nombre en ese atributo. Para `userPrincipalName` y `mail`, por defecto es @ y el dominio.
    .words = ldap.usernameSuffix
key-authentication-ldap-group_base_dn = DN base de los grupos
    .help = Por defecto, los grupos se buscan bajo el DN base.
key-authentication-ldap-group_filter = Filtro de grupos
    .help = Selecciona las entradas que son grupos.
    .words = ldap.groupSearchFilter
key-authentication-ldap-nested_groups = Incluir grupos anidados
    .help = Los miembros de un subgrupo cuentan como miembros.
key-authentication-ldap-primary_groups = Contar los grupos primarios
    .help = Los usuarios son miembros del grupo que indica `primaryGroupID` o `gidNumber`.
key-authentication-ldap-shared_groups = Grupos en las listas de contactos
    .help = Sus miembros se ven como contactos. `*` significa todos los grupos.
key-authentication-ldap-unshared_groups = Grupos no compartidos
    .help = Se leen para salas y marcadores, y no aparecen en ninguna lista de contactos.
key-authentication-ldap-room_members = Grupos como miembros de salas
    .help = Convierte un grupo del directorio en los miembros de una sala existente.
    .key = Dirección de la sala
    .value = Grupo
key-authentication-ldap-create_accounts = Crear todas las cuentas por adelantado
    .help = Así se les puede encontrar y escribir antes de su primer acceso.
key-authentication-ldap-sync_interval = Leer el directorio cada
    .help = Un usuario desactivado pierde sus sesiones aproximadamente tras este tiempo.
key-authentication-ldap-removal_percent_max = Eliminación máxima sin confirmación
    .help = En porcentaje de los usuarios, grupos, pertenencias o roles. 100 desactiva la comprobación.
key-authentication-ldap-timeout = Tiempo de espera del directorio
    .help = Para conectar y para cada petición.
key-authentication-ldap-pool_size = Accesos simultáneos al directorio
    .help = Por enrutador. Cada uno usa dos conexiones.
key-authentication-ldap-page_size = Tamaño de página del directorio
    .help = Entradas por petición al listar el directorio.
    .words = ldap.pagedResultsSize
key-authentication-ldap-vcard-name = Atributos del nombre completo
    .help = Se usa el primero que exista. Si está vacío, lo rellena el usuario.
    .words = user mapping, ldap.nameField
key-authentication-ldap-vcard-given_name = Atributos del nombre de pila
    .help = Se usa el primero que exista. Si está vacío, lo rellena el usuario.
key-authentication-ldap-vcard-family_name = Atributos de los apellidos
    .help = Se usa el primero que exista. Si está vacío, lo rellena el usuario.
key-authentication-ldap-vcard-email = Atributos del correo
    .help = Se usa el primero que exista. Si está vacío, lo rellena el usuario.
    .words = ldap.emailField
key-authentication-ldap-vcard-phone = Atributos del teléfono
    .help = Se usa el primero que exista. Si está vacío, lo rellena el usuario.
key-authentication-ldap-vcard-organisation = Atributos de la organización
    .help = Se usa el primero que exista. Si está vacío, lo rellena el usuario.
key-authentication-ldap-vcard-title = Atributos del cargo
    .help = Se usa el primero que exista. Si está vacío, lo rellena el usuario.

## authentication.kerberos

key-authentication-kerberos-keytab_file = Archivo keytab
    .help = El archivo con las claves del principal de servicio.
    .words = GSSAPI, SSO, sasl.gssapi.config
key-authentication-kerberos-realms = Reinos admitidos
    .help = Si está vacío, solo el reino del keytab. Los nombres iguales de estos reinos comparten una cuenta.
    .words = sasl.realm, sasl.approvedRealms
key-authentication-kerberos-hostname = Nombre de host del principal de servicio
    .help = Indica a los clientes qué ticket deben pedir.

## authentication.oidc

key-authentication-oidc-issuer = Emisor
    .help = La URL del proveedor, tal como figura en sus tokens.
key-authentication-oidc-ca_file = CA del proveedor
    .help = Un archivo PEM. Por defecto se confía en las CA del sistema.
key-authentication-oidc-client_id = ID de cliente
    .help = El nombre de Vesta en el proveedor.
key-authentication-oidc-client_secret = Secreto de cliente
    .help = Necesario para la introspección de tokens y el acceso a la consola.
key-authentication-oidc-client_secret_file = Archivo con el secreto de cliente
    .help = Mantiene el secreto fuera del archivo de configuración.
key-authentication-oidc-audiences = Audiencias aceptadas
    .help = Un token debe nombrar una. Si está vacío, vale el ID de cliente.
key-authentication-oidc-introspect = Consultar cada token al proveedor
    .help = Así, un token revocado se rechaza al instante.
key-authentication-oidc-required_scope = Ámbito obligatorio
    .help = Los tokens de acceso deben tenerlo, como `xmpp`.
key-authentication-oidc-scopes = Ámbitos solicitados
    .help = La consola los pide al iniciar sesión.
key-authentication-oidc-accept_id_tokens = Aceptar tokens de ID
    .help = Quien vea el token de ID de un usuario podrá iniciar sesión en su nombre.
key-authentication-oidc-required_claims = Claims obligatorios
    .help = Todo usuario debe tenerlos. Con Google, `hd=example.com` excluye las cuentas personales.
key-authentication-oidc-client_scopes = Ámbitos para clientes de chat
    .help = Se indican a un cliente sin token para que los solicite.
key-authentication-oidc-subject_claim = Claim del ID de usuario
    .help = Necesario si `sub` varía entre los tokens de un usuario, salvo con Okta y Entra ID.
key-authentication-oidc-username_claim = Claim del nombre de usuario
    .help = Elija uno que los usuarios no puedan cambiar.
key-authentication-oidc-username_domain = Dominio en los nombres de usuario
    .help = Un nombre con @ debe acabar en él. Por defecto es el dominio de chat.
key-authentication-oidc-groups_claim = Claim de los grupos
    .help = Un punto selecciona un claim anidado, como en `realm_access.roles`.
key-authentication-oidc-allowed_groups = Grupos que pueden acceder
    .help = Si está vacío, pueden todos los usuarios del proveedor.
key-authentication-oidc-timeout = Tiempo de espera del proveedor
    .help = Para cada petición.

## authentication.ldap.roles, authentication.oidc.roles

key-authentication-ldap-roles-administrator = Grupos de administradores
    .help = Sus miembros tienen este rol en la consola.
key-authentication-oidc-roles-administrator = Grupos de administradores
    .help = Sus miembros tienen este rol en la consola.
key-authentication-ldap-roles-operator = Grupos de operadores
    .help = Sus miembros tienen este rol en la consola.
key-authentication-oidc-roles-operator = Grupos de operadores
    .help = Sus miembros tienen este rol en la consola.
key-authentication-ldap-roles-user_manager = Grupos de gestores de usuarios
    .help = Sus miembros tienen este rol en la consola.
key-authentication-oidc-roles-user_manager = Grupos de gestores de usuarios
    .help = Sus miembros tienen este rol en la consola.
key-authentication-ldap-roles-viewer = Grupos de observadores
    .help = Sus miembros tienen este rol en la consola.
key-authentication-oidc-roles-viewer = Grupos de observadores
    .help = Sus miembros tienen este rol en la consola.

## federation

key-federation-allow = Servidores permitidos
    .help = Si no está vacío, solo estos dominios son accesibles. Incluye los subdominios.
    .words = server to server whitelist, S2S, xmpp.server.permission
key-federation-deny = Servidores bloqueados
    .help = Estos dominios nunca son accesibles. Incluye los subdominios.
    .words = server to server blacklist, S2S
key-federation-dialback = Aceptar servidores sin certificado válido
    .help = Se comprueban por dialback. Quien controle el DNS podrá suplantarlos.
    .words = self-signed, xmpp.server.dialback.enabled
key-federation-dialback_domains = Servidores que no necesitan certificado válido
    .help = Siempre pueden usar dialback. Incluye los subdominios.
key-federation-certificate_domains = Servidores que siempre necesitan certificado válido
    .help = Nunca pueden usar dialback. Incluye los subdominios.
key-federation-starttls = Puertos de servidor (STARTTLS)
    .help = Normalmente `:5269`. Sin puerto de servidor, no hay federación.
key-federation-trusted_proxies = Proxies de confianza
    .help = Los equipos de estos rangos pueden indicar cualquier dirección de cliente. Si no se define, se aplican los balanceadores de confianza de los puertos de clientes.
key-federation-direct_tls = Puertos de servidor (TLS directo)
    .help = Normalmente `:5270`.
key-federation-ca = CA de confianza adicionales
    .help = Archivos PEM, además de las CA del sistema.
    .words = truststore
key-federation-routes = Rutas fijas
    .help = Estas direcciones sustituyen al DNS para sus dominios.
    .words = dnsutil.dnsOverride
key-federation-private_ranges = Redes privadas para servidores
    .help = El DNS puede llevar a estos rangos privados.
key-federation-stanza = Tamaño máximo de stanza de servidores
    .help = También se aplica a los componentes.
key-federation-stanzas_per_second = Stanzas por segundo y conexión de servidor
    .help = Por encima, el servidor lee más despacio.
key-federation-bytes_per_second = Datos por segundo y conexión de servidor
    .help = Por encima, el servidor lee más despacio.
key-federation-queue_timeout = Espera a un servidor inaccesible
    .help = Después, el remitente recibe un error.
key-federation-queue_messages = Mensajes en cola por servidor
    .help = Un remitente puede usar la mitad.
key-federation-queue_size = Tamaño de cola por servidor
    .help = Un remitente puede usar la mitad.
key-federation-idle_timeout = Cerrar conexiones de servidor inactivas tras
    .help = Se reabren cuando hace falta.
    .words = xmpp.server.idle

## files

key-files-directory = Directorio de archivos
    .help = En un clúster, deben compartirlo todos los gestores de conexiones. Un servidor único usa por defecto su directorio de datos.
key-files-s3_bucket = Bucket de S3
    .help = Guarda los archivos en lugar de un directorio. Debe ser exclusivo.
key-files-s3_endpoint = Servidor S3
    .help = Por defecto, el de Amazon.
key-files-s3_virtual_hosted = Bucket en el nombre de host
    .help = Para proveedores que rechazan el nombre del bucket en la ruta.
key-files-s3_ca = CA del servidor S3
    .help = Un archivo PEM, si una CA privada emitió el certificado del servidor.
key-files-s3_region = Región de S3
    .help = Dónde está el bucket.
key-files-s3_access_key_id = Clave de acceso de S3
    .help = Por defecto la aporta el entorno o el rol de la máquina.
key-files-s3_secret_file = Archivo con el secreto de S3
    .help = Mantiene el secreto fuera del archivo de configuración.
key-files-sweep_interval = Borrar archivos caducados cada
    .help = Sus enlaces dejan de funcionar al caducar.

## proxy

key-proxy-enabled = Ofrecer el proxy de transferencia
    .help = Los clientes se envían archivos a través de él (SOCKS5).
    .words = xmpp.proxy.enabled
key-proxy-listen = Puertos del proxy
    .help = Las direcciones en las que escucha el proxy.
    .words = 7777
key-proxy-trusted_proxies = Proxies de confianza
    .help = Los equipos de estos rangos pueden indicar cualquier dirección de cliente. Si no se define, se aplican los balanceadores de confianza de los puertos de clientes.
key-proxy-public_host = Nombre público del proxy
    .help = Por defecto, el primer dominio.
    .words = xmpp.proxy.externalip
key-proxy-public_port = Puerto público del proxy
    .help = Por defecto, el primer puerto del proxy.

## web

key-web-http = Puertos web (HTTP)
    .help = Expóngalos solo a un proxy con TLS. Un servidor único usa por defecto `127.0.0.1:7070`.
    .words = HTTP binding, BOSH, WebSocket, httpbind.port.plain
key-web-https = Puertos web (HTTPS)
    .help = Un servidor único usa por defecto `127.0.0.1:7443`.
    .words = HTTP binding, BOSH, WebSocket, httpbind.port.secure
key-web-public_url = Dirección web pública
    .help = Los enlaces a archivos y páginas de cuenta empiezan por ella.
key-web-public_ips = Direcciones IP públicas
    .help = Los clientes compatibles se conectan así sin registros SRV.
key-web-certificate = Certificado web
    .help = Un archivo PEM, necesario si la dirección pública no es un dominio de chat.
key-web-key = Clave del certificado web
    .help = Un archivo PEM con la clave privada.
key-web-origins = Sitios web permitidos
    .help = Sus páginas pueden usar WebSocket y BOSH. `*` significa todos.
    .words = CORS
key-web-trusted_proxies = Proxies de confianza
    .help = Los equipos de estos rangos pueden indicar cualquier dirección de cliente. Si no se define, se aplican los balanceadores de confianza de los puertos de clientes.
key-web-chat = Ofrecer la página de chat
    .help = Los usuarios chatean en el navegador, en `/chat/`.
    .words = inVerse, web client
key-web-chat_directory = Directorio de la página de chat
    .help = Lo rellena `vesta chat-page install`.

## console

key-console-enabled = Servir la consola
    .help = También sirve las API REST.
key-console-trusted_proxies = Proxies de confianza
    .help = Los equipos de estos rangos pueden indicar cualquier dirección de cliente. Si no se define, se aplican los balanceadores de confianza de los puertos de clientes.
key-console-allowed_networks = Redes permitidas en la consola
    .help = Si hay alguna, la consola y las API REST solo responden a estos rangos de direcciones.
    .words = adminConsole.access.ip-allowlist
key-console-blocked_networks = Redes bloqueadas en la consola
    .help = La consola y las API REST rechazan estos rangos de direcciones.
    .words = adminConsole.access.ip-blocklist
key-console-http = Puerto de la consola (HTTP)
    .help = Un servidor único usa por defecto `127.0.0.1:9090`.
    .words = adminConsole.port
key-console-https = Puerto de la consola (HTTPS)
    .help = Para acceder desde otras máquinas, como `:9443`.
    .words = adminConsole.securePort, 9091
key-console-certificate = Certificado de la consola
    .help = Un archivo PEM. Por defecto se usan los de los dominios.
key-console-key = Clave del certificado de la consola
    .help = Un archivo PEM con la clave privada.
key-console-public_url = Dirección pública de la consola
    .help = Una dirección `http://` permite acceder sin TLS.
key-console-openfire_secret_file = Archivo con el secreto de la API de Openfire
    .help = Los scripts para la API REST de Openfire pueden conservar su secreto.
    .words = plugin.restapi.secret
key-console-openfire_userservice = Ofrecer el servicio de usuarios de Openfire
    .help = Recibe contraseñas en las URL, que los proxies pueden registrar.

## administration

key-administration-http = Puerto de estado y métricas
    .help = No tiene autenticación; manténgalo privado.
    .words = Prometheus
key-administration-grpc = Puerto para órdenes remotas
    .help = Aquí un servidor único acepta `vesta ctl` desde otras máquinas.
key-administration-first_admin = Primer administrador
    .help = Esta cuenta se crea una sola vez.
key-administration-first_admin_password_file = Archivo con la contraseña del primer administrador
    .help = El archivo se puede borrar cuando la cuenta ya exista.
key-administration-admins = Administradores permanentes
    .help = Administran todos los dominios.
    .words = admin.authorizedJIDs
key-administration-audit_retention = Conservar la auditoría durante
    .help = Sin valor, las entradas se conservan siempre.
key-administration-login_history_retention = Conservar el historial de accesos durante
    .help = Incluye direcciones IP. 0 lo desactiva y lo borra.
key-administration-probe_password_file = Archivo con la contraseña de la sonda
    .help = El servidor crea con ella una cuenta que supervisa el acceso y la entrega.
key-administration-dns_servers = Servidores para la comprobación DNS
    .help = Defínalos si esta red ve otros registros que los clientes.

## acme

key-acme-enabled = Pedir certificados automáticamente
    .help = Para cada dominio sin uno. Implica aceptar las condiciones del emisor.
    .words = Let's Encrypt, letsencrypt
key-acme-directory = Servidor ACME
    .help = La URL de su directorio.
key-acme-email = Contacto ACME
    .help = El emisor escribe a este correo.
key-acme-http = Puertos para desafíos ACME
    .help = El puerto 80 de cada dominio debe llevar aquí o al acceso web.
key-acme-ca = CA del servidor ACME
    .help = Un archivo PEM. Por defecto se confía en las CA del sistema.
key-acme-eab_key_id = Id de la clave de vinculación
    .help = Algunas CA exigen vincular una cuenta externa (EAB) y entregan este id con una clave.
key-acme-eab_key_file = Archivo con la clave de vinculación
    .help = La clave HMAC de la CA, en base64url.
key-acme-profile = Perfil del certificado
    .help = Por ejemplo, `shortlived`. Por defecto elige la CA.

## clients

key-clients-starttls = Puertos de cliente (STARTTLS)
    .help = La mayoría de los clientes usan el puerto 5222.
    .words = C2S, xmpp.socket.plain.port
key-clients-direct_tls = Puertos de cliente (TLS directo)
    .help = Cifrados desde el inicio, normalmente en el puerto 5223.
    .words = legacy SSL, xmpp.socket.ssl.port
key-clients-trusted_proxies = Balanceadores de confianza
    .help = Los equipos de estos rangos pueden indicar cualquier dirección de cliente.
key-clients-require_tls = Exigir cifrado
    .help = Los clientes deben usar TLS antes de acceder.
    .words = STARTTLS policy, SSL
key-clients-certificate_reload_interval = Revisar los certificados cada
    .help = Un archivo modificado se carga sin reiniciar.
key-clients-ack_timeout = Espera de una confirmación
    .help = Un cliente que calla durante este tiempo se da por desconectado. 0 lo desactiva.
key-clients-keepalive_interval = Sondear clientes inactivos tras
    .help = Así se detectan conexiones muertas.
    .words = xmpp.client.idle.ping
key-clients-tcp_user_timeout = Espera de datos sin confirmar
    .help = Si se supera, se cierra la conexión.
key-clients-idle_timeout = Desconectar clientes inactivos tras
    .help = Desde los últimos datos del cliente.
    .words = idle connections policy, xmpp.client.idle
key-clients-resume_timeout = Plazo para reanudar una sesión
    .help = Un cliente desconectado sigue en línea este tiempo. 0 desactiva la reanudación.
    .words = stream management
key-clients-push_resume_timeout = Plazo para reanudar con push
    .help = El cliente sigue en sus salas este tiempo.
key-clients-resume_location = Dirección para reanudar
    .help = Sin valor, los clientes se reconectan como siempre.
key-clients-leader_timeout = Espera al líder de un fragmento
    .help = Después se pide a sus clientes que se conecten en otro nodo.
key-clients-drain_timeout = Tiempo de vaciado
    .help = Un gestor de conexiones que se detiene traslada a sus clientes en este tiempo.
key-clients-drain_delay = Demora antes del vaciado
    .help = Da tiempo al balanceador para detectarlo.

## rebalancing

key-rebalancing-enabled = Mover sesiones a nuevos gestores de conexiones
    .help = Requiere un balanceador sin afinidad.
key-rebalancing-tolerance_percent = Tolerancia del reequilibrio
    .help = Porcentaje en que las sesiones de un gestor de conexiones pueden superar la media.
key-rebalancing-sessions_per_second = Sesiones movidas por segundo
    .help = El límite de cada gestor de conexiones.
key-rebalancing-delay = Demora antes del reequilibrio
    .help = Tiempo que el clúster debe llevar sin fallos ni cambios.

## limits

key-limits-exempt = Redes sin límites
    .help = No se les aplican límites por dirección ni bloqueos.
key-limits-stanza_before_login = Tamaño máximo de stanza antes del acceso
    .help = Si se supera, se cierra la conexión.
key-limits-stanza = Tamaño máximo de stanza
    .help = Si se supera, se cierra la conexión.
    .words = message size, packet size
key-limits-login_timeout = Plazo para acceder
    .help = Si se supera, se cierra la conexión.
key-limits-handshake_timeout = Plazo de negociación TLS
    .help = Algunos clientes preguntan entonces por el certificado.
key-limits-concurrent_logins = Accesos simultáneos
    .help = Por gestor de conexiones. Los demás esperan.
key-limits-login_stanzas = Trabajo de acceso en curso
    .help = Máximo de stanzas por hilo. Menos evita demoras a los conectados; más acelera los accesos.
key-limits-login_queue_timeout = Espera máxima para acceder
    .help = A quien deba esperar más se le pide reintentar.
key-limits-logins_per_second = Accesos por segundo
    .help = Por gestor de conexiones. Los demás esperan.
key-limits-memory = Límite de memoria
    .help = Al 90 % se rechazan clientes nuevos. 0 significa el límite del contenedor.
key-limits-connections = Conexiones por nodo
    .help = Se rechaza lo que supere este límite.
key-limits-connections_per_address = Conexiones por dirección IP
    .help = Se rechaza lo que supere este límite.
key-limits-connections_per_second = Conexiones nuevas por segundo e IP
    .help = Admite ráfagas diez veces mayores. Las transferencias también cuentan.
key-limits-stanzas_per_second = Stanzas por segundo y cliente
    .help = Por encima, el servidor lee más despacio.
    .words = rate limit
key-limits-bytes_per_second = Datos por segundo y cliente
    .help = Por encima, el servidor lee más despacio.
    .words = rate limit
key-limits-login_attempts = Intentos de acceso por conexión
    .help = Si se supera, se cierra la conexión.
key-limits-failed_logins = Accesos fallidos antes de bloquear la IP
    .help = En diez minutos. Nunca se bloquean cuentas por ello.
    .words = lockout, brute force
key-limits-ban_duration = Duración del bloqueo de IP
    .help = Para bloqueos por accesos fallidos.
key-limits-registrations_per_hour = Altas por hora y dirección IP
    .help = En cada gestor de conexiones. 0 significa sin límite.
key-limits-limit_loopback_registrations = Limitar altas desde esta máquina
    .help = Aplica el límite por hora también a direcciones locales.
key-limits-send_buffer = Cola para un cliente lento
    .help = Si se supera, se cierra la conexión.
key-limits-roster_items = Contactos por usuario
    .help = Se rechaza lo que supere este límite.

## components

key-components-listen = Puertos de componentes
    .help = No tienen TLS; manténgalos privados.
    .words = 5275
key-components-trusted_proxies = Proxies de confianza
    .help = Los equipos de estos rangos pueden indicar cualquier dirección de cliente. Si no se define, se aplican los balanceadores de confianza de los puertos de clientes.
key-components-direct_tls = Puertos de componentes (TLS directo)
    .help = Para componentes en otras máquinas.
key-components-external = Componentes externos
    .help = Las pasarelas y bots que pueden conectarse.

## plugins

key-plugins-private_ranges = Redes privadas para webhooks
    .help = Se pueden enviar webhooks a estos rangos privados.
key-plugins-ca_file = CA de complementos y webhooks
    .help = Un archivo PEM. Por defecto se confía en las CA del sistema.
key-plugins-grpc = Complementos del archivo
    .help = La consola puede añadir más.
key-plugins-webhooks = Webhooks del archivo
    .help = La consola puede añadir más.
key-plugins-rules = Reglas de filtro del archivo
    .help = La consola puede añadir más.

## bridges

key-bridges-irc = Puentes IRC
    .help = Unen salas con canales de IRC.
key-bridges-mqtt = Puentes MQTT
    .help = Unen salas, nodos y chats con temas MQTT.
key-bridges-matrix = Puentes Matrix
    .help = Unen salas con salas de Matrix.

## telemetry

key-telemetry-log = Nivel de registro
    .help = Se aplica a todos los nodos en segundos. La depuración escribe muchas líneas.
    .words = log.debug.enabled
    .error = Errores
    .warn = Advertencias
    .info = Información
    .debug = Depuración
key-telemetry-format = Formato del registro
    .help = JSON es adecuado para recolectores.
    .human = Texto
    .json = JSON
key-telemetry-otlp = Recolector de OpenTelemetry
    .help = Recibe trazas, métricas y registros. Las variables `OTEL_*` tienen prioridad.
key-telemetry-protocol = Protocolo del recolector
    .help = Por defecto HTTP para el puerto 4318 y gRPC para los demás.
key-telemetry-headers = Cabeceras del recolector
    .help = Se envían en cada petición, como una clave de API.
key-telemetry-headers_file = Archivo con cabeceras del recolector
    .help = Mantiene el secreto fuera del archivo de configuración.
key-telemetry-metrics_interval = Exportar métricas cada
    .help = Como mucho una vez por segundo.
key-telemetry-trace_ratio = Proporción de mensajes trazados
    .help = De 0 a 1. Los lentos y fallidos se trazan siempre.
key-telemetry-trace_slow_after = Considerar lento tras
    .help = Los mensajes y accesos más lentos se trazan.
key-telemetry-traces_per_second = Trazas por segundo
    .help = El límite por nodo para cada tipo de traza.

## Top level

key-name = Nombre del nodo
    .help = Por defecto, el de su certificado o el del equipo.
key-threads = Hilos de trabajo
    .help = 0 significa uno por núcleo.
key-auto_reload = Recargar el archivo cuando cambie
    .help = Como con SIGHUP, en un plazo de cinco segundos.
key-hosts = Dominios del archivo
    .help = La consola puede añadir más.
    .words = xmpp.domain

## storage

key-storage-url = Base de datos
    .help = SQLite para un servidor único, o una URL de PostgreSQL. Un archivo con la URL sustituye este valor.
    .words = JDBC
key-storage-url_file = Archivo con la URL de la base de datos
    .help = Mantiene el secreto fuera del archivo de configuración.
key-storage-password_file = Archivo con la contraseña de la base de datos
    .help = Mantiene el secreto fuera del archivo de configuración.
key-storage-pool_mode = Modo del agrupador de conexiones
    .help = Detrás de PgBouncer en modo de transacción se necesita «transaction».
key-storage-secrets_key_file = Archivo con la clave de los secretos guardados
    .help = Todos los enrutadores necesitan la misma clave.
key-storage-replica_url = URL de las réplicas de lectura
    .help = Réplicas que atienden búsquedas en el archivo, estadísticas y exportaciones.
key-storage-replica_url_file = Archivo con la URL de las réplicas de lectura
    .help = Mantiene el secreto fuera del archivo de configuración.
key-storage-pool_size = Conexiones a la base de datos
    .help = Por enrutador, además de dos para escribir. A partir de 12 hilos, hasta un tercio de ellas también se usa para escribir.
key-storage-connect_timeout = Espera de conexión a la base de datos
    .help = Para un intento.
key-storage-retry_timeout = Reintentar en una caída durante
    .help = Después, las operaciones fallan hasta que vuelva la base de datos.
key-storage-search_index = Índice de texto completo
    .help = Necesario para buscar por palabras en el archivo. Consume espacio y tiempo.
key-storage-exact_retention = Eliminar de inmediato los mensajes caducados
    .help = Si no, quedan ocultos en PostgreSQL hasta que se elimina su partición.
key-storage-cache_size = Tamaño de la caché
    .help = Memoria por enrutador para datos de usuarios desconectados.
    .words = cache summary
key-storage-worker_pool_size = Conexiones a cada worker de Citus
    .help = Por enrutador, para leer. La escritura usa una más. Con 0, los enrutadores solo se conectan al coordinador.

## redis

key-redis-url = Servidor Redis
    .help = Los gestores de conexiones comparten por él límites y bloqueos.
key-redis-url_file = Archivo con la URL de Redis
    .help = Mantiene el secreto fuera del archivo de configuración.
key-redis-password_file = Archivo con la contraseña de Redis
    .help = Mantiene el secreto fuera del archivo de configuración.

## cluster

key-cluster-listen = Puerto del clúster
    .help = Aquí un enrutador atiende a otros nodos.
key-cluster-join = Enrutadores a los que unirse
    .help = Un nodo conoce a los demás por el primero que alcanza.
    .words = clustering, Hazelcast
key-cluster-address = Dirección de este enrutador
    .help = Otros nodos lo alcanzan ahí. Por defecto, su nombre y el puerto del clúster.
key-cluster-zone = Zona de disponibilidad
    .help = Las réplicas de un fragmento se reparten entre zonas.
key-cluster-rejoin = Reincorporarse tras la retirada
    .help = Un enrutador retirado borra sus datos Raft y se une como nuevo.
key-cluster-auto_recover = Recuperar automáticamente
    .help = Si se pierden todos los enrutadores, otros forman un clúster con la misma base de datos.
key-cluster-shards = Fragmentos
    .help = El número para un clúster nuevo. 0 significa 256. Un servidor único lo ignora.
key-cluster-auto_reshard = Refragmentar automáticamente
    .help = Aplica un nuevo número de fragmentos cuando todos los enrutadores lo tienen. Todas las sesiones terminan.
key-cluster-manager_timeout = Espera a un gestor de conexiones
    .help = Tras este tiempo sin enlace se da por perdido.
key-cluster-router_replacement_timeout = Sustituir un enrutador inaccesible tras
    .help = Sus fragmentos reciben nuevas réplicas si quedan tres enrutadores. 0 lo desactiva.
key-cluster-evict_slow_router = Relevar a un enrutador lento
    .help = Un enrutador mucho más lento que los demás cede el liderazgo de sus fragmentos hasta que se recupera.
key-cluster-shard_recovery_timeout = Recuperar un fragmento sin líder tras
    .help = Se reinicia con las réplicas restantes. Debe superar lo que dura un reinicio.
key-cluster-machine = Máquina
    .help = El estado avisa si varios nodos comparten una.
key-cluster-finalize_after = Finalizar una actualización tras
    .help = Se cuenta desde que se actualiza el último router. Hasta entonces se pueden revertir los routers.
key-cluster-hold_feature_level = Retener el nivel de funciones
    .help = Una actualización solo se finaliza a mano.
key-cluster-decommission_timeout = Plazo para ceder fragmentos
    .help = Un enrutador en retirada sigue activo este tiempo.
key-cluster-ca = CA del clúster
    .help = Un archivo PEM con el emisor de los certificados de los nodos.
key-cluster-certificate = Certificado del nodo
    .help = Un archivo PEM que identifica a este nodo.
key-cluster-key = Clave del certificado del nodo
    .help = Un archivo PEM con la clave privada.
key-cluster-insecure_plain_text = Sin TLS entre nodos
    .help = También desactiva su autenticación. Solo para desarrollo o una malla de servicios.

## kubernetes

key-kubernetes-statefulset = StatefulSet de los enrutadores
    .help = Su número de réplicas fija el tamaño del clúster.
key-kubernetes-node = Nodo de Kubernetes
    .help = Su etiqueta aporta la zona si no hay ninguna.
key-kubernetes-pod_deletion_cost = Retirar primero el pod más vacío
    .help = Los gestores de conexiones indican a Kubernetes cuántos clientes tienen.

## account_pages

key-account_pages-enabled = Ofrecer páginas de cuenta
    .help = En `/account/` los usuarios gestionan su cuenta, aceptan invitaciones y restablecen contraseñas.
key-account_pages-name = Nombre de su servicio
    .help = Aparece en las páginas de cuenta y en los correos. Por defecto, el dominio.
    .words = branding
key-account_pages-logo = Logotipo
    .help = Un archivo SVG, PNG, JPEG o WebP de hasta 256 KiB.
    .words = branding
key-account_pages-reset_link_lifetime = Los enlaces de restablecimiento caducan tras
    .help = Un enlace de contraseña enviado por correo vale como mucho una hora.

## smtp

key-smtp-host = Servidor de correo
    .help = Permite restablecer por correo una contraseña olvidada.
    .words = email settings, mail.smtp.host
key-smtp-port = Puerto del servidor de correo
    .help = Por defecto 587 con STARTTLS, 465 con TLS y 25 sin cifrado.
    .words = mail.smtp.port
key-smtp-security = Cifrado del correo
    .help = Sin cifrar solo es adecuado para un relé en la misma máquina.
    .words = mail.smtp.ssl
    .starttls = STARTTLS
    .tls = TLS
    .none = Sin cifrar
key-smtp-from = Remitente de los correos
    .help = Los usuarios ven este nombre y esta dirección.
key-smtp-username = Usuario del servidor de correo
    .help = Necesario si el servidor exige autenticación.
key-smtp-password = Contraseña de correo
    .help = Solo hace falta con un nombre de usuario.
key-smtp-password_file = Archivo con la contraseña del correo
    .help = Mantiene el secreto fuera del archivo de configuración.
key-smtp-ca = CA del servidor de correo
    .help = Un archivo PEM. Por defecto se confía en las CA del sistema.
key-smtp-oauth-token_url = URL de tokens de OAuth
    .help = Para Microsoft 365 y Gmail. La contraseña de correo pasa a ser el secreto del cliente.
    .words = XOAUTH2, Office 365, Exchange
key-smtp-oauth-client_id = Id. de cliente de OAuth
    .help = Del registro de la aplicación.
key-smtp-oauth-scope = Ámbito de OAuth
    .help = Déjelo vacío para Microsoft 365 y Gmail.
key-smtp-oauth-refresh_token_file = Archivo con el token de actualización
    .help = Gmail necesita uno.

## push

key-push-apps = Aplicaciones push
    .help = Sus propias aplicaciones, con sus claves de APNs, FCM y Web Push.
key-push-allow_private = Direcciones privadas para Web Push
    .help = Cualquier usuario puede hacer que el servidor envíe solicitudes a estos rangos.
key-push-queue_notifications = Notificaciones en cola
    .help = Por aplicación, proveedor y router. Una cola llena descarta la más antigua.
key-push-queue_size = Memoria para notificaciones en cola
    .help = { key-push-queue_notifications.help }

## authentication.jwt

key-authentication-jwt-secret = Clave compartida
    .help = Al menos 32 bytes, para HS256, HS384 y HS512.
key-authentication-jwt-secret_file = Archivo con claves compartidas
    .help = Una clave por línea. Un cambio no requiere reiniciar.
key-authentication-jwt-key_file = Archivo con claves públicas
    .help = JWKS, JWK o PEM. Un cambio no requiere reiniciar.
key-authentication-jwt-jwks_url = URL del conjunto de claves
    .help = La dirección HTTPS de las claves públicas de la aplicación (JWKS).
key-authentication-jwt-ca_file = CA de la URL del conjunto de claves
    .help = { key-authentication-oidc-ca_file.help }
key-authentication-jwt-timeout = Tiempo de espera del conjunto de claves
    .help = { key-authentication-oidc-timeout.help }
key-authentication-jwt-issuer = { key-authentication-oidc-issuer }
    .help = Si se indica, el `iss` del token debe ser exactamente este.
key-authentication-jwt-audiences = { key-authentication-oidc-audiences }
    .help = El token debe nombrar una de ellas. Si está vacío, debe nombrar el dominio de chat.
key-authentication-jwt-require_audience = Rechazar tokens sin audiencia
    .help = Desactívelo solo si las claves firman únicamente tokens de este dominio.
key-authentication-jwt-required_claims = { key-authentication-oidc-required_claims }
    .help = Todos los tokens deben incluirlos, por ejemplo `chat=true`.
key-authentication-jwt-username_claim = { key-authentication-oidc-username_claim }
    .help = { key-authentication-oidc-username_claim.help }
key-authentication-jwt-username_domain = { key-authentication-oidc-username_domain }
    .help = { key-authentication-oidc-username_domain.help }
