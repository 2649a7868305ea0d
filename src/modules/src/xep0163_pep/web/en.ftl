## Settings

key-modules-pep-enabled = Offer personal nodes
    .help = Clients need them for encryption keys, avatars and bookmarks.
    .words = OMEMO, xmpp.pep.enabled
key-modules-pep-limits-nodes_per_account = Personal nodes per user
    .help = Anything beyond this limit is refused.
key-modules-pep-limits-items_max = Items per personal node
    .help = The most that a node can be set to keep.
key-modules-pep-limits-item_bytes_max = Maximum size of a personal item
    .help = This also limits avatars.
key-modules-pep-limits-bytes_max = Storage for a user's personal nodes
    .help = Anything beyond this limit is refused.
key-modules-pep-limits-subscribers_max = Subscribers per user
    .help = Affiliations count towards this limit too.

## Pages and forms

user-nodes = Personal nodes
    .note = Data that the user's clients store on the server, such as avatars, bookmarks and public keys.
    .empty = The user's clients have stored nothing.
    .node = Node
    .published = Items
    .size = { user-files.size }
user-remove-node = Delete node
    .intro = The node is deleted with all its items.

## Audit log

audited-user-remove-node = { $actor } deleted the node { $node } of { $account }

## Notices

pep-node-not-removed = The node could not be removed; try again.
pep-node-removed = Deleted the node { $node }.
