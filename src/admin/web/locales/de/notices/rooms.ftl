affiliation-from-group = { $user } hat diese Berechtigung durch eine Gruppe. Ändern Sie die Gruppe, oder vergeben Sie eine andere Berechtigung.
affiliation-of-domain = Eine Domain kann gesperrt werden, aber nicht Mitglied, Administrator oder Eigentümer sein.
room-groups-full = Ein Raum kann { $count } Gruppen haben.
room-owner-required = Ein Raum braucht einen Eigentümer. Fügen Sie zuerst einen weiteren hinzu.
room-password-missing = Ein passwortgeschützter Raum braucht ein Passwort.
room-reason-too-long = Der Grund ist länger als { $count } Bytes.
room-setting-invalid = Der Wert von { $setting } ist ungültig.
room-setting-needs-upgrade = Diese Einstellung ist möglich, sobald alle Router aktualisiert sind.
room-text-too-long =
    { $field ->
        [title] Der Titel ist zu lang.
        [description] Die Beschreibung ist zu lang.
       *[other] Der Text ist zu lang.
    }
