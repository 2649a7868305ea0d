## Settings

key-modules-block_lists-enabled = Usar listas de bloqueo compartidas
    .help = Los usuarios listados no pueden escribir a desconocidos ni entrar en salas de las que no son miembros.
    .words = RTBL, spam
key-modules-block_lists-sources = Listas de bloqueo compartidas
    .help = Una por línea, como `xmppbl.org/muc_bans_sha256`. La lista de otro servidor necesita federación.
    .words = RTBL, spam

## Pages and forms

block-lists = { menu-page-block-lists }
    .empty = Suscríbase a una lista de bloqueo compartida para alejar de las salas y de sus usuarios a los emisores de spam conocidos.
    .choose = Elegir listas
    .source = Lista
    .entries = Entradas
    .fetched = Última lectura completa
    .problem = Problema
blocklist-fetch = Obtener ahora
    .intro = El servidor se suscribe de nuevo y lee todas las entradas.
menu-page-block-lists = Listas de bloqueo

## Audit log

audited-blocklist-fetch = { $actor } obtuvo las listas de bloqueo

## Notices

block-lists-requested = Listas de bloqueo solicitadas: { $count }.
