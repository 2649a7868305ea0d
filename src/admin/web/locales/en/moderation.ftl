abuse = { menu-page-abuse }
    .time = { audit.time }
    .reported = Reported user
    .reason = { archive-form.reason }
    .by = Reported by
    .text = Comment
    .block = Block
    .empty = There are no reports. Users report spam and abuse in their chat clients.
abuse-reason =
    .spam = Spam
    .abuse = Abuse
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
block-lists = { menu-page-block-lists }
    .empty = Subscribe to a shared block list to keep known spammers out of rooms and away from your users.
    .choose = Choose lists
    .source = List
    .entries = Entries
    .fetched = Last read in full
    .problem = Problem
blocklist-fetch = Fetch now
    .intro = The server subscribes again and reads all entries.
