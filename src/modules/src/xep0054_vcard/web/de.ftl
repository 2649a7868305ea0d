## Settings

key-modules-vcard-enabled = Profile anbieten
    .help = Benutzer können Name, Foto und Kontaktdaten als vCard veröffentlichen.
key-modules-vcard-read_only = Schreibgeschützte Profile
    .help = Nur Administratoren und das Verzeichnis können Profile ändern.
key-modules-vcard-publish_app_contact_details = Kontaktdaten aus einer App veröffentlichen
    .help = Alle können die E-Mail-Adressen und Telefonnummern lesen, die ein Backend oder ein Anmeldetoken gesetzt hat.
key-modules-vcard-bytes_max = Maximale Profilgröße
    .help = Samt Foto, sofern es nicht der aktuelle Avatar ist.

## Pages and forms

user-profile = Profil
user-set-profile = Profil bearbeiten
    .directory = Das LDAP-Verzeichnis kann Ihre Änderungen überschreiben.
user-set-vcard = vCard bearbeiten

## Audit log

audited-user-set-profile = { $actor } hat das Profil von { $account } bearbeitet
audited-user-set-vcard = { audited-user-set-profile }

## Notices

vcard-disabled = Profile sind für { $domain } ausgeschaltet, daher lassen sich Namen und E-Mail-Adressen nicht speichern.
vcard-invalid = Das Element muss <vCard xmlns='vcard-temp'> sein.
vcard-profile-saved = Das Profil von { $account } wurde gespeichert.
vcard-saved = Die vCard von { $account } wurde gespeichert.
vcard-too-large = Das Profil ist größer als { $count } Bytes.
