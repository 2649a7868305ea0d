affiliation-from-group = { $user } tiene este permiso por un grupo. Cambie el grupo o asigne otro permiso al usuario.
affiliation-kept = Quitado. Sigue vigente el permiso de un grupo: { $groups }.
affiliation-of-domain = Un dominio se puede vetar, pero no puede ser miembro, administrador ni propietario.
affiliation-set =
    { $affiliation ->
        [outcast] Se guardó el veto.
       *[other] Se guardaron los permisos.
    }
affiliation-unknown = «{ $name }» no es un permiso.
affiliations-set = { affiliation-set }
chat-message-removed = Se quitó el mensaje.
chat-message-removed-here = Se quitó el mensaje solo de este archivo.
form-setting-malformed = «{ $name }» no tiene la forma NOMBRE=VALOR.
form-setting-repeated = { $name } aparece dos veces: como campo y en settings.
form-setting-unknown = No existe el ajuste «{ $name }».
group-affiliation-set = { affiliation-set }
message-not-found = El mensaje ya no existe.
occupant-kicked = Se expulsó a "{ $nick }".
occupant-not-found = "{ $nick }" no está en la sala.
removal-reason-missing = Para quitarlo hace falta un motivo.
room-ban-exemptions = Quedan exentos los miembros con permiso personal ({ $count }), como { $names }.
room-configuration-not-found = No existe la configuración de { $room }.
room-configured = Se configuró { $room }.
room-created = Se creó { $room }.
room-defaults-saved = Se guardaron los valores de { $service }.
room-destroyed = Se eliminó { $room }.
room-destroyed-empty = { $room } estaba vacía, por lo que se ha eliminado.
room-event-unknown = «{ $name }» no es un evento. Use uno de estos: { $known }.
room-exists = { $room } ya existe.
room-gone = La sala se eliminó porque está vacía y no es permanente.
room-groups-full = Una sala puede tener { $count } grupos.
room-history-cleared = Se borró el historial de { $room }.
room-messages-expire =
    { $count ->
        [one] Se eliminarán los mensajes de más de 1 día.
       *[other] Se eliminarán los mensajes de más de { $count } días.
    }
room-not-created = La sala no existe. Créela primero.
room-not-found = No existe la sala { $room }.
room-not-persistent = Una sala nueva está vacía, por lo que debe ser permanente.
room-owner-required = Una sala necesita un propietario. Añada otro primero.
room-password-hidden = Solo vesta ctl puede leer la contraseña de una sala.
room-password-missing = Una sala protegida necesita una contraseña.
room-reason-too-long = El motivo supera los { $count } bytes.
room-saved = Se guardó { $room }.
room-service-not-found = No existe el servicio de salas "{ $subdomain }".
room-setting-invalid = El valor de { $setting } no es válido.
room-setting-needs-upgrade = Este ajuste será posible cuando se actualicen todos los routers.
room-setting-not-single = { $name } admite exactamente un valor.
room-subject-saved = Se guardó el asunto.
room-subscribed = Se suscribió a { $account } a { $room } como "{ $nick }".
room-subscriptions-disabled = Las suscripciones a salas están desactivadas en este dominio. Configure modules.mucsub.enabled = true.
room-text-too-long =
    { $field ->
        [title] El título es demasiado largo.
        [description] La descripción es demasiado larga.
       *[other] El texto es demasiado largo.
    }
room-title-replaced = El ajuste roomname ha sustituido al título.
room-unsubscribed = { $account } ya no tiene suscripción a { $room }.
subscriber-foreign = Su rol está limitado a { $domain }. Invite a los usuarios de otros dominios.
