bans = { menu-page-bans }
    .network = { ban-field-network }
    .until = Until
    .source = Cause
    .administrator = Banned by an administrator
    .automatic = Too many failed logins
    .empty = No address is banned.
ban-add = Ban address
    .intro = New connections are refused, and open ones stay. An IPv6 address bans its /64 network.
ban-lift = Lift ban
ban-field-network = IP address
ban-field-duration = Duration
period-hours = { $count } { $count ->
        [one] hour
       *[other] hours
    }
period-days = { $count } { $count ->
        [one] day
       *[other] days
    }
