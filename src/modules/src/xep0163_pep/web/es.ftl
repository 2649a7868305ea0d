## Settings

key-modules-pep-enabled = Ofrecer nodos personales
    .help = Los clientes los necesitan para claves de cifrado, avatares y marcadores.
    .words = OMEMO, xmpp.pep.enabled
key-modules-pep-limits-nodes_per_account = Nodos personales por usuario
    .help = Se rechaza lo que supere este límite.
key-modules-pep-limits-items_max = Elementos por nodo personal
    .help = El máximo que puede conservar un nodo.
key-modules-pep-limits-item_bytes_max = Tamaño máximo de un elemento personal
    .help = También limita los avatares.
key-modules-pep-limits-bytes_max = Almacenamiento de los nodos de un usuario
    .help = Se rechaza lo que supere este límite.
key-modules-pep-limits-subscribers_max = Suscriptores por usuario
    .help = Las afiliaciones también cuentan para este límite.

## Pages and forms

user-nodes = Nodos personales
    .note = Datos que los clientes del usuario guardan en el servidor, como avatares, marcadores y claves públicas.
    .empty = Los clientes del usuario no han guardado nada.
    .node = Nodo
    .published = Elementos
    .size = { user-files.size }
user-remove-node = Eliminar nodo
    .intro = El nodo se elimina con todos sus elementos.

## Audit log

audited-user-remove-node = { $actor } eliminó el nodo { $node } de { $account }

## Notices

pep-node-not-removed = No se pudo eliminar el nodo. Vuelva a intentarlo.
pep-node-removed = Se ha eliminado el nodo { $node }.
