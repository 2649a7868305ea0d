## Pages and forms

archive-remove-message = Quitar mensaje
    .intro = Quita el mensaje de los archivos de ambos participantes. Las copias en sus dispositivos permanecen.

## Audit log

audited-archive-remove-message = { $actor } quitó un mensaje del archivo de { $account }

## Notices

account-messages-kept = Este dominio conserva todos los mensajes. Una cuenta con mensajes solo se puede bloquear, o un administrador puede borrar todos sus datos.
chat-message-removed = Se quitó el mensaje.
chat-message-removed-here = Se quitó el mensaje solo de este archivo.
message-not-found = El mensaje ya no existe.
removal-reason-missing = Para quitarlo hace falta un motivo.
