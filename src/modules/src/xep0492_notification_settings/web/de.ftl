## Settings

key-modules-notification_settings-enabled = Stummgeschaltete Unterhaltungen beachten
    .help = Eine stummgeschaltete Unterhaltung löst keine Push-Benachrichtigung aus. Mit einer Push-App oder dem Posteingang gilt das auch bei ausgeschaltetem Schalter.
