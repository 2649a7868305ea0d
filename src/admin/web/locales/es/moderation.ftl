### Machine-translated from English.

bans = { menu-page-bans }
    .network = { ban-field-network }
    .until = Hasta
    .source = Causa
    .administrator = Bloqueada por un administrador
    .automatic = Demasiados accesos fallidos
    .empty = No hay direcciones bloqueadas.
ban-add = Bloquear dirección
    .intro = Se rechazan las conexiones nuevas y se mantienen las abiertas. Una dirección IPv6 bloquea su red /64.
ban-lift = Levantar bloqueo
ban-field-network = Dirección IP
ban-field-duration = Duración
period-hours = { $count } { $count ->
        [one] hora
       *[other] horas
    }
period-days = { $count } { $count ->
        [one] día
       *[other] días
    }
