## Settings

key-modules-inbox-enabled = Mantener una bandeja de entrada por usuario
    .help = Abarca los mensajes que se archiven a partir de entonces.
key-modules-inbox-conversations_max = Conversaciones por bandeja de entrada
    .help = Una más sustituye a la más antigua, cuyos mensajes siguen en el archivo.
key-modules-inbox-strangers_max = Desconocidos sin respuesta por bandeja de entrada
    .help = Se cuentan aparte, para que no desplacen otras conversaciones.

## Pages and forms

inbox-list = { apps-inbox }
    .show = Mostrar conversaciones
    .empty = La bandeja de entrada está vacía.
    .all = Todas las conversaciones
    .only-unread = Solo no leídas
    .jid = Chat
    .body = Último mensaje
    .time = { audit.time }
    .unread = No leídos
    .muted = Silenciada
inbox-field-jid = { inbox-list.jid }
inbox-field-unread_only = { inbox-list.only-unread }
inbox-mark-read = Marcar como leída
    .intro = Pone a cero los no leídos en todos los dispositivos del usuario.

## Audit log

audited-inbox-list = { $actor } leyó la bandeja de entrada de { $account }
audited-inbox-mark-read = { $actor } marcó como leída una conversación de { $account }

## Notices

chat-not-found = No hay ninguna conversación con { $jid } en la bandeja de { $account }.
inbox-disabled = La bandeja de entrada está desactivada en { $domain }. Configure modules.inbox.enabled = true.
inbox-marked = Se marcó como leída la conversación con { $jid }.
inbox-marked-partly = Se marcó como leída la conversación con { $jid } hasta ese mensaje.
inbox-unchanged = Nada ha cambiado, porque ningún mensaje sin leer tiene ese identificador.
