## Settings

key-modules-contact_addresses-enabled = Kontaktadressen veröffentlichen
    .help = Benutzer und andere Betreiber können die folgenden Adressen abrufen.
key-modules-contact_addresses-abuse = Kontakt bei Missbrauch
    .help = Links, die mit `mailto:`, `xmpp:` oder `https:` beginnen.
key-modules-contact_addresses-admin = Kontakt zur Administration
    .help = Links, die mit `mailto:`, `xmpp:` oder `https:` beginnen.
key-modules-contact_addresses-feedback = Kontakt für Rückmeldungen
    .help = Links, die mit `mailto:`, `xmpp:` oder `https:` beginnen.
key-modules-contact_addresses-sales = Kontakt zum Vertrieb
    .help = Links, die mit `mailto:`, `xmpp:` oder `https:` beginnen.
key-modules-contact_addresses-security = Kontakt für Sicherheit
    .help = Links, die mit `mailto:`, `xmpp:` oder `https:` beginnen.
key-modules-contact_addresses-status = Statusseiten
    .help = Etwa `https://status.example.com`.
key-modules-contact_addresses-support = Kontakt zum Support
    .help = Links, die mit `mailto:`, `xmpp:` oder `https:` beginnen.
