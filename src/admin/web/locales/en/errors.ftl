error-title =
    .invalid = Invalid request
    .unauthenticated = Not logged in
    .forbidden = Not allowed
    .not-found = Not found
    .conflict = Not possible now
    .throttled = Too many attempts
    .unavailable = Unavailable
