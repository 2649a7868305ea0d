## Settings

key-modules-vcard4-enabled = Offer vCard4 profiles
    .help = The profile format of newer clients.
