## Settings

key-modules-spam_reports-enabled = Users can report spam
    .help = They report it when they block the sender, so blocking must be on.
key-modules-spam_reports-notify = Notify about reports
    .help = These users get a message for each report.

## Pages and forms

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
menu-page-abuse = Abuse reports
