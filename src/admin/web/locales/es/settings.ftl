### Machine-translated from English.

settings =
    .search = Buscar un ajuste
    .all-topics = Todos los temas
    .all-domains = Para todos los dominios sin valor propio.
    .one-domain = Los cambios solo se aplican a { $domain }.
    .only-global = Cambiar para todos los dominios
    .overridden = Estos dominios usan en su lugar un valor propio:
    .more-domains = y { $count } más
    .not-for-domain = Estos ajustes son de todo el servidor y requieren un rol para todos los dominios.
    .file = Para cambiar un ajuste del archivo de configuración, edite su clave allí o en el entorno y reinicie. Esta página muestra los valores con los que arrancó este nodo.
    .conflict = Los ajustes guardados no se pueden aplicar, así que estos valores pueden no estar en vigor. { $cause }
    .related = Véase también:
setting-update = Cambiar ajustes
setting-set = Cambiar ajuste
setting-reset = Restablecer ajuste
setting-source =
    .default = Predeterminado
    .inherited = Para todos los dominios
    .domain = Para este dominio
    .database = Modificado
    .file = Definido en el archivo o el entorno
    .file-only = Predet. · solo en archivo
settings-reset =
    .default = Volver al predeterminado
    .inherited = Usar el valor de todos los dominios
    .unused = Borrar el valor guardado sin uso
settings-value =
    .true = Activado
    .false = Desactivado
    .hidden = Definido, pero oculto
    .kept = Guardado. Escriba para sustituirlo.
settings-unit = Unidad
    .B = bytes
    .s = segundos
    .min = minutos
    .h = horas
    .d = días
settings-amount =
    .s = { $count } { $count ->
        [one] segundo
       *[other] segundos
    }
    .min = { $count } { $count ->
        [one] minuto
       *[other] minutos
    }
    .h = { $count } { $count ->
        [one] hora
       *[other] horas
    }
    .d = { $count } { $count ->
        [one] día
       *[other] días
    }

## Topics

settings-topic-registration = Registro y contraseñas
    .help = Alta de usuarios, reglas de contraseñas e invitaciones
settings-topic-login = Acceso y seguridad
    .help = Métodos de acceso, cifrado e intentos fallidos
settings-topic-messages = Mensajes
    .help = Mensaje del día, mensajes sin conexión y notificaciones push
settings-topic-archive = Archivado
    .help = Qué se archiva y durante cuánto tiempo
settings-topic-rooms = Chat de grupo
    .help = Quién crea y administra salas, y sus límites
settings-topic-upload = Transferencia de archivos
    .help = Tamaños de subida, cuotas, almacenamiento y proxy
settings-topic-calls = Llamadas
    .help = Servidores STUN y TURN para audio y vídeo
settings-topic-contacts = Contactos y perfiles
    .help = Listas de contactos, búsqueda y datos privados
settings-topic-privacy = Spam y bloqueos
    .help = Desconocidos, denuncias y direcciones bloqueadas
settings-topic-federation = Federación
    .help = Servidor a servidor: quién puede conectarse y cómo
settings-topic-web = Web y correo
    .help = Enlace HTTP, páginas de cuenta, correo, consola y ACME
settings-topic-connections = Conexiones de clientes
    .help = Puertos, tiempos de espera y límites
settings-topic-ldap = Directorio LDAP
    .help = Todas las opciones, roles y campos del perfil
settings-topic-oidc = OpenID Connect
    .help = Todas las opciones y roles del inicio de sesión único
settings-topic-apps = { menu-page-apps }
    .help = Push nativo, suscripciones a salas, bandeja de entrada, tokens y backend
settings-topic-pubsub = Publicación y suscripción
    .help = El servicio pubsub y los nodos personales
settings-topic-information = Información pública
    .help = Direcciones de contacto y datos que da el servidor
settings-topic-integrations = Componentes y complementos
    .help = Componentes externos, webhooks, puentes y extensiones
settings-topic-logging = Registros y monitorización
    .help = Nivel de registro, métricas y trazas
settings-topic-system = Base de datos y clúster
    .help = Este nodo, PostgreSQL, Redis y Kubernetes
settings-topic-changed = Ajustes modificados
    .help = Todo lo definido aquí o en el archivo

## Sections

settings-section-sign-up = Alta de usuarios
settings-section-passwords = Contraseñas
settings-section-invitations = Invitaciones
settings-section-login = Acceso
settings-section-kerberos = Kerberos
settings-section-encryption = Cifrado
settings-section-failed-logins = Accesos fallidos
settings-section-announcements = Anuncios
settings-section-offline = Mensajes sin conexión
settings-section-devices = Varios dispositivos
settings-section-push = Notificaciones push
settings-section-archive = Archivo de mensajes
settings-section-audit = Registro de auditoría
settings-section-rooms = Salas
settings-section-room-limits = Límites en las salas
settings-section-upload = Subida de archivos
settings-section-files = Almacenamiento de archivos
settings-section-proxy = Proxy de transferencia
settings-section-calls = STUN y TURN
settings-section-rosters = Listas de contactos
settings-section-profiles = Perfiles y datos privados
settings-section-spam = Protección contra spam
settings-section-access-lists = Listas de acceso
settings-section-account-limits = Límites de cuentas concretas
settings-section-peers = Otros servidores
settings-section-server-connections = Conexiones de servidor a servidor
settings-section-web = Acceso web
settings-section-account-pages = Páginas de cuenta
settings-section-mail = Correo electrónico
settings-section-console = Consola de administración
settings-section-acme = Certificados automáticos (ACME)
settings-section-clients = Puertos y tiempos de espera
settings-section-limits = Límites de los clientes
settings-section-ldap = Directorio
settings-section-ldap-roles = Roles según grupos del directorio
settings-section-ldap-profiles = Campos del perfil
settings-section-oidc = Proveedor
settings-section-oidc-roles = Roles según grupos del proveedor
settings-section-native-push = { apps-push }
settings-section-mucsub = { apps-mucsub }
settings-section-inbox = { apps-inbox }
settings-section-jwt = { apps-tokens }
settings-section-back-end = { apps-back_end }
settings-section-pubsub = Servicio pubsub
settings-section-pep = Nodos personales (PEP)
settings-section-contact-addresses = Direcciones de contacto
settings-section-discovery = Consultas sobre el servidor
settings-section-components = Componentes externos
settings-section-plugins = Complementos y puentes
settings-section-extensions = Extensiones
settings-section-logging = Registros
settings-section-telemetry = Métricas y trazas
settings-section-node = Este nodo
settings-section-database = Base de datos
settings-section-cluster = Clúster
settings-section-other = Otros

## Messages of commands
