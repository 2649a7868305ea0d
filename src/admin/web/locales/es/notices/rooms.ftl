affiliation-from-group = { $user } tiene este permiso por un grupo. Cambie el grupo o asigne otro permiso al usuario.
affiliation-of-domain = Un dominio se puede vetar, pero no puede ser miembro, administrador ni propietario.
room-groups-full = Una sala puede tener { $count } grupos.
room-owner-required = Una sala necesita un propietario. Añada otro primero.
room-password-missing = Una sala protegida necesita una contraseña.
room-reason-too-long = El motivo supera los { $count } bytes.
room-setting-invalid = El valor de { $setting } no es válido.
room-setting-needs-upgrade = Este ajuste será posible cuando se actualicen todos los routers.
room-text-too-long =
    { $field ->
        [title] El título es demasiado largo.
        [description] La descripción es demasiado larga.
       *[other] El texto es demasiado largo.
    }
