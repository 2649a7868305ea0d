## Settings

key-modules-back_end-enabled = Enviar mensajes por la API REST
    .help = Los administradores y los tokens de backend podrán escribir en nombre de un usuario.

## Pages and forms

message-send-as = Enviar como este usuario
    .intro = El destinatario ve al usuario como remitente. En el registro de auditoría figura usted.
    .sent = Se envió el mensaje. Su ID es:
room-send = Enviar mensaje
room-send-from = Remitente
    .help = Si está vacío, el remitente es la propia sala.
room-messages = Mostrar mensajes
    .audited = La lectura de los mensajes queda en el registro de auditoría.
    .empty = El archivo no tiene mensajes de esta sala.
    .off = Esta sala no archiva los mensajes nuevos.

## Audit log

audited-room-send = { $actor } envió un mensaje a { $room }
audited-message-send-as = { $actor } envió un mensaje como { $account } a { $to }
audited-message-list = { $actor } leyó la conversación de { $account } con { $jid }
audited-message-edit = { $actor } editó un mensaje entre { $account } y { $jid }
audited-message-delete = { $actor } eliminó un mensaje entre { $account } y { $jid }
audited-room-messages = { $actor } leyó los mensajes de { $room }
audited-room-edit-message = { $actor } editó un mensaje en { $room }
audited-room-delete-message = { $actor } eliminó un mensaje en { $room }

## Notices

back-end-disabled = El envío por la API está desactivado en { $host }. Configure modules.back_end.enabled = true.
idempotency-key-invalid = Una clave de idempotencia debe tener de 1 a { $count } bytes.
idempotency-key-reused = Esta clave de idempotencia se usó para otro mensaje.
message-content-missing = Un mensaje necesita un texto o una carga útil.
custom-invalid = Los datos deben ser un objeto o una lista JSON, con 32 niveles como máximo y sin la clave `$notice`.
file-url-invalid = La URL debe empezar por https:// o http:// y no tener espacios.
peer-not-user = { $jid } no es un usuario.
message-author-foreign = El autor del mensaje no es uno de sus usuarios.
message-id-reused = El cliente del autor dio el mismo ID a un mensaje posterior, así que los clientes no pueden encontrar este.
message-without-id = El mensaje se envió sin ID, así que los clientes no pueden encontrarlo.
message-deleted = El mensaje se ha eliminado.
message-too-old = Solo se pueden editar los últimos 10 000 mensajes o 16 MiB.
message-removed-silently = Se eliminó el mensaje, pero no se avisó a ningún cliente: { $rest }
message-copy-not-stored = No se pudo guardar la copia del remitente.
message-dropped = Una regla o un complemento descartó el mensaje.
message-malformed = El mensaje no es una stanza válida: { $cause }.
message-not-stanza = El mensaje no es una stanza válida.
message-outcome-unknown = Puede que el mensaje se haya enviado. Repita la solicitud con la misma clave de idempotencia. { $rest }
message-refused = { $to } rechazó el mensaje ({ $cause }).
message-refused-by-rule = Una regla o un complemento rechazó el mensaje ({ $cause }).
message-too-large = El mensaje tiene { $count } bytes y limits.stanza es { $limit }.
nick-taken = Otro usuario de { $to } tiene ese apodo. Elija uno con nick ({ $cause }).
nick-without-sender = Un apodo necesita un remitente, porque la sala no tiene apodo.
payload-malformed = La carga útil debe constar de elementos XML bien formados, sin comentarios ni texto entre ellos.
payload-namespace-missing = El elemento <{ $name }/> necesita un espacio de nombres propio, como xmlns='urn:example:app'.
payload-reserved = La carga útil no puede contener <{ $name }/> de { $namespace }, que solo añade el servidor.
recipient-blocked = { $from } ha bloqueado a { $to } ({ $cause }).
recipient-not-user = { $to } no es un usuario. Para una sala, use POST /rooms/{"{"}room{"}"}/messages.
recipient-unavailable = { $to } ha bloqueado a { $from }, o está sin conexión y no puede guardar el mensaje ({ $cause }).
recipient-unroutable = No hay ruta a { $domain }: no se sirve aquí y la federación con ese dominio está desactivada.
sender-locked = La cuenta { $sender } está bloqueada o desactivada.
sender-refused = { $from } no puede enviar este mensaje ({ $cause }).
sender-without-voice = { $from } no tiene voz en { $to } ({ $cause }).
