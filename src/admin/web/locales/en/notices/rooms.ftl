form-setting-malformed = "{ $name }" is not in the form NAME=VALUE.
form-setting-repeated = { $name } is given twice: as a field, and in settings.
form-setting-unknown = There is no setting "{ $name }".
users-too-many = Name at most { $count } users.
user-foreign = { $account } is not a user of { $domain }.
messages-kept = This domain keeps all messages.
conversation-deleted = Deleted the user's copy of the one-to-one messages with { $jid }.
nick-invalid = Nick is not a valid nickname.
room-not-created = There is no such room; create it first.
room-not-found = There is no room { $room }.
room-owner-required = A room needs an owner. Add another owner first.
room-service-not-found = There is no room service "{ $subdomain }".
