### Machine-translated from English.

error-title =
    .invalid = Solicitud no válida
    .unauthenticated = Sesión no iniciada
    .forbidden = No permitido
    .not-found = No encontrado
    .conflict = Ahora no es posible
    .throttled = Demasiados intentos
    .unavailable = No disponible
