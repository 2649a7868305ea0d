## Settings

key-modules-vcard4-enabled = Ofrecer perfiles vCard4
    .help = El formato de perfil de los clientes recientes.
