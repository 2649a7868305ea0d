## Settings

key-modules-spam_reports-enabled = Los usuarios pueden denunciar spam
    .help = Lo hacen al bloquear al remitente, así que el bloqueo debe estar activado.
key-modules-spam_reports-notify = Avisar de las denuncias
    .help = Estos usuarios reciben un mensaje por cada denuncia.

## Pages and forms

abuse = { menu-page-abuse }
    .time = { audit.time }
    .reported = Usuario denunciado
    .reason = { archive-form.reason }
    .by = Denunciado por
    .text = Comentario
    .block = Bloquear
    .empty = No hay denuncias. Los usuarios denuncian el spam y el abuso desde sus clientes.
abuse-reason =
    .spam = Spam
    .abuse = Abuso
menu-page-abuse = Denuncias
