## Settings

key-modules-vcard-enabled = Offer profiles
    .help = Users can publish their name, photo and contact details as a vCard.
key-modules-vcard-read_only = Read-only profiles
    .help = Only administrators and the directory can change profiles.
key-modules-vcard-publish_app_contact_details = Publish contact details from an app
    .help = Everybody can read the email addresses and telephone numbers that a back end or a login token has set.
key-modules-vcard-bytes_max = Maximum profile size
    .help = Includes the photo, unless that is the current avatar.

## Pages and forms

user-profile = Profile
user-set-profile = Edit profile
    .directory = The LDAP directory may overwrite your changes.
user-set-vcard = Edit vCard

## Audit log

audited-user-set-profile = { $actor } edited the profile of { $account }
audited-user-set-vcard = { audited-user-set-profile }

## Notices

vcard-disabled = Profiles are turned off for { $domain }, so names and email addresses cannot be saved.
vcard-invalid = The element must be <vCard xmlns='vcard-temp'>.
vcard-profile-saved = Saved the profile of { $account }.
vcard-saved = Saved the vCard of { $account }.
vcard-too-large = The profile is larger than { $count } bytes.
