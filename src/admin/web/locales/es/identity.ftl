### Machine-translated from English.

identity-secret = Déjelo vacío para conservar el valor guardado.
identity-all-domains = Solo un administrador de todos los dominios puede cambiar o probar el inicio de sesión.

## LDAP

ldap-configure = Editar directorio
    .connection = Conexión
ldap-field-logins = Iniciar sesión con el directorio
    .help = Guarde y pruebe la conexión antes de activarlo.
ldap-field-preset = Tipo de directorio
    .help = Al guardar, define los filtros y atributos que no se hayan cambiado.
    .generic = Otro
    .active-directory = Active Directory
    .openldap = OpenLDAP
    .freeipa = FreeIPA
    .lldap = LLDAP
ldap-field-urls = Servidores
    .help = Una URL por línea.
ldap-field-starttls = Usar StartTLS
    .help = Cifra las conexiones con servidores `ldap://`.
ldap-field-bind_dn = Cuenta de servicio
ldap-field-bind_password = Contraseña de la cuenta de servicio
ldap-field-base_dn = DN base
    .help = Los usuarios se buscan bajo esta entrada.
ldap-field-user_filter = Filtro de usuarios
    .help = Active Directory: `(&(objectCategory=person)(objectClass=user))`
ldap-field-username_attribute = Atributo del nombre de usuario
    .help = OpenLDAP: `uid`. Active Directory: `sAMAccountName`.
ldap-field-sync_interval = Intervalo de sincronización
    .minutes = { $count } { $count ->
        [one] minuto
       *[other] minutos
    }
ldap-field-shared_groups = Grupos en las listas de contactos
    .help = Escriba el nombre de un grupo del directorio y pulse Intro. `*` significa todos.
ldap-field-unshared_groups = Otros grupos
    .help = Se sincronizan, pero no aparecen en las listas de contactos.
ldap-field-administrators = Administradores
    .help = Los grupos cuyos miembros son administradores.
ldap-field-room_members = Miembros de salas
    .key = Dirección de la sala
    .value = Grupo
ldap-test = Probar directorio
    .intro = Se conecta con los ajustes guardados. Indique un usuario para probar también el inicio de sesión.
ldap-field-user = Nombre de usuario
ldap-field-password = Contraseña
ldap-sync = Sincronizar ahora
    .intro = Lee los usuarios y grupos del directorio.
ldap-confirm = Confirmar eliminación
    .intro = Confirme solo si estas entradas se eliminaron a propósito. Los usuarios conservan sus datos.
    .users = Usuarios
    .groups = Grupos
    .memberships = Pertenencias
    .roles = Roles
    .examples = Ejemplos
ldap-status = Última sincronización
    .finished = Finalizada
    .users = Usuarios
    .updated = Actualizados
    .disabled = Desactivados
    .groups = Grupos
    .problems = Problemas
    .missing_groups = Grupos que faltan

## OpenID Connect

oidc-configure = Editar proveedor
    .client = OpenID Connect
    .redirect = Registre un cliente en su proveedor con esta URI de redirección:
    .tokens = Claims y tokens
oidc-field-logins = Iniciar sesión con el proveedor
oidc-field-issuer = Emisor
oidc-field-client_id = ID de cliente
oidc-field-client_secret = Secreto de cliente
oidc-field-administrators = { ldap-field-administrators }
    .help = { ldap-field-administrators.help }
oidc-field-username_claim = Claim del nombre de usuario
oidc-field-groups_claim = Claim de los grupos
oidc-field-scopes = Ámbitos
oidc-field-audiences = Audiencias
    .help = De forma predeterminada, el token de acceso debe ser para el ID de cliente.
oidc-field-introspect = Consultar cada token al proveedor
oidc-field-accept_id_tokens = { key-authentication-oidc-accept_id_tokens }
    .help = { key-authentication-oidc-accept_id_tokens.help }
oidc-field-required_claims = { key-authentication-oidc-required_claims }
    .help = { key-authentication-oidc-required_claims.help }
oidc-field-client_scopes = { key-authentication-oidc-client_scopes }
    .help = { key-authentication-oidc-client_scopes.help }
oidc-field-required_scope = { key-authentication-oidc-required_scope }
    .help = { key-authentication-oidc-required_scope.help }
oidc-test = Probar proveedor
    .intro = Se conecta con los ajustes guardados.
oidc-field-token = Token de acceso que comprobar (opcional)
