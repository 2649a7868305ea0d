### Machine-translated from English.

## Forms

group-field-properties = Propiedades
    .help = Notas para administradores y scripts. No tienen efecto.
group-field-name = Nombre
group-field-description = Descripción
group-field-accounts = Usuarios
group-field-label = Nombre en las listas de contactos
    .help = Déjelo vacío para usar el nombre del grupo.
group-field-shared_with = Quién tiene el grupo en su lista de contactos
    .help = Estos usuarios ven a los miembros como contactos y si están conectados.
    .nobody = Nadie
    .members = Solo sus miembros
    .groups = Sus miembros y otros grupos
    .everybody = Todos los usuarios del dominio
group-field-viewer_groups = Otros grupos

## Messages and errors
group-field-all_accounts = Contiene todas las cuentas
    .help = Las cuentas nuevas se añaden automáticamente. Si lo desactiva, los miembros permanecen.
