## Settings

key-modules-offline-enabled = Guardar mensajes sin conexión
    .help = Si no, los mensajes a usuarios desconectados se devuelven al remitente.
    .words = offline message policy, bounce, xmpp.offline.type
key-modules-offline-messages_max = Mensajes sin conexión por usuario
    .help = Los demás se devuelven. Los remitentes con pocos pendientes aún pueden añadir algunos, hasta el doble.
    .words = storage limit, xmpp.offline.quota
