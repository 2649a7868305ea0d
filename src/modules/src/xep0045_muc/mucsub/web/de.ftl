## Settings

key-modules-mucsub-enabled = Raum-Abonnements erlauben
    .help = { apps-mucsub.help }
key-modules-mucsub-subscribers_per_room = Abonnenten pro Raum
    .help = Eine fremde Domain darf die Hälfte davon stellen. 0 bedeutet unbegrenzt.
key-modules-mucsub-subscriptions_per_account = Raum-Abonnements pro Benutzer
    .help = Je Raumdienst. Moderatoren können nur die Hälfte davon belegen. 0 bedeutet unbegrenzt.
key-modules-mucsub-subscribe_others = Wen Moderatoren als Abonnenten eintragen können
    .help = Diese Benutzer erhalten die Nachrichten des Raums ungefragt.
    .local = Kontakte und Benutzer dieser Domain
    .contacts = Kontakte
    .nobody = Niemanden
key-modules-mucsub-offline_messages_max = Verpasste Nachrichten pro Raum
    .help = Höchstens so viele erhält ein Abonnent bei der Anmeldung. 0 sendet keine.
key-modules-mucsub-in_user_archive = Abonnierte Räume im Archiv des Benutzers zeigen
    .help = Jede Nachricht wird trotzdem nur einmal gespeichert.
