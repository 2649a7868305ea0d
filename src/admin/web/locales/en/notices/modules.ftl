group-in-file = The configuration file names the group "{ $name }". Change it there first.
group-not-found = There is no group "{ $name }".
module-disabled = This feature is turned off for { $domain }. An administrator can turn it on in the settings.
registration-pending = The registration of { $account } waits for approval.
