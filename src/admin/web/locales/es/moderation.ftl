### Machine-translated from English.

abuse = { menu-page-abuse }
    .time = { audit.time }
    .reported = Usuario denunciado
    .reason = { archive-form.reason }
    .by = Denunciado por
    .text = Comentario
    .block = Bloquear
    .empty = No hay denuncias. Los usuarios denuncian el spam y el abuso desde sus clientes.
abuse-reason =
    .spam = Spam
    .abuse = Abuso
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
block-lists = { menu-page-block-lists }
    .empty = Suscríbase a una lista de bloqueo compartida para alejar de las salas y de sus usuarios a los emisores de spam conocidos.
    .choose = Elegir listas
    .source = Lista
    .entries = Entradas
    .fetched = Última lectura completa
    .problem = Problema
blocklist-fetch = Obtener ahora
    .intro = El servidor se suscribe de nuevo y lee todas las entradas.
