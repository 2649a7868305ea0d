## Settings

key-modules-vcard4-enabled = vCard4-Profile anbieten
    .help = Das Profilformat neuerer Clients.
