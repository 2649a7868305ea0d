group-in-file = Die Konfigurationsdatei nennt die Gruppe „{ $name }“. Ändern Sie sie zuerst dort.
group-not-found = Es gibt keine Gruppe "{ $name }".
module-disabled = Diese Funktion ist für { $domain } ausgeschaltet. Ein Administrator kann sie in den Einstellungen einschalten.
registration-pending = Die Registrierung von { $account } wartet auf Freigabe.
