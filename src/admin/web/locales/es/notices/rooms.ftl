form-setting-malformed = «{ $name }» no tiene la forma NOMBRE=VALOR.
form-setting-repeated = { $name } aparece dos veces: como campo y en settings.
form-setting-unknown = No existe el ajuste «{ $name }».
users-too-many = Indique { $count } usuarios como máximo.
user-foreign = { $account } no es un usuario de { $domain }.
messages-kept = Este dominio conserva todos los mensajes.
conversation-deleted = Se eliminó la copia del usuario de los mensajes directos con { $jid }.
nick-invalid = El apodo no es válido.
room-not-created = La sala no existe. Créela primero.
room-not-found = No existe la sala { $room }.
room-owner-required = Una sala necesita un propietario. Añada otro primero.
room-service-not-found = No existe el servicio de salas "{ $subdomain }".
