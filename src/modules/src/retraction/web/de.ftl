## Pages and forms

archive-remove-message = Nachricht entfernen
    .intro = Entfernt die Nachricht aus den Archiven beider Teilnehmer. Kopien auf ihren Geräten bleiben.

## Audit log

audited-archive-remove-message = { $actor } hat eine Nachricht aus dem Archiv von { $account } entfernt

## Notices

account-messages-kept = Diese Domain bewahrt alle Nachrichten auf. Ein Konto mit Nachrichten kann nur gesperrt oder von einem Administrator samt allen Daten gelöscht werden.
chat-message-removed = Die Nachricht wurde entfernt.
chat-message-removed-here = Die Nachricht wurde nur aus diesem Archiv entfernt.
message-not-found = Die Nachricht existiert nicht mehr.
removal-reason-missing = Zum Entfernen ist ein Grund nötig.
