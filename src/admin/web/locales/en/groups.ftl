## Forms

group-field-properties = Properties
    .help = Notes for administrators and scripts. They have no effect.
group-field-name = Name
group-field-description = Description
group-field-accounts = Users
group-field-label = Name in contact lists
    .help = Leave it empty to use the group's name.
group-field-shared_with = Who has the group in their contact list
    .help = These users see the group's members as contacts, and whether they are online.
    .nobody = Nobody
    .members = Only its members
    .groups = Its members and other groups
    .everybody = All users of the domain
group-field-viewer_groups = Other groups

## Messages and errors
group-field-all_accounts = Contains every account
    .help = New accounts join automatically. If you turn this off, the members stay.
