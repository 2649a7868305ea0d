## Settings

key-modules-contact_addresses-enabled = Publicar direcciones de contacto
    .help = Los usuarios y otros operadores pueden consultar estas direcciones.
key-modules-contact_addresses-abuse = Contacto para abusos
    .help = Enlaces que empiezan por `mailto:`, `xmpp:` o `https:`.
key-modules-contact_addresses-admin = Contacto de administración
    .help = Enlaces que empiezan por `mailto:`, `xmpp:` o `https:`.
key-modules-contact_addresses-feedback = Contacto para comentarios
    .help = Enlaces que empiezan por `mailto:`, `xmpp:` o `https:`.
key-modules-contact_addresses-sales = Contacto de ventas
    .help = Enlaces que empiezan por `mailto:`, `xmpp:` o `https:`.
key-modules-contact_addresses-security = Contacto de seguridad
    .help = Enlaces que empiezan por `mailto:`, `xmpp:` o `https:`.
key-modules-contact_addresses-status = Páginas de estado
    .help = Como `https://status.example.com`.
key-modules-contact_addresses-support = Contacto de soporte
    .help = Enlaces que empiezan por `mailto:`, `xmpp:` o `https:`.
