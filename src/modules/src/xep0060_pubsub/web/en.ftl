## Settings

key-modules-pubsub-enabled = Offer the pubsub service
    .help = Applications publish items to nodes, and subscribers get them.
    .words = xmpp.pubsub.enabled
key-modules-pubsub-subdomain = Subdomain of the pubsub service
    .help = As in `pubsub.example.com`.
key-modules-pubsub-creation = Who can create nodes
    .help = Pubsub administrators always can.
    .anyone = Anyone, also from other servers
    .local = Users of the domain
    .nobody = Only administrators
key-modules-pubsub-administrators = Pubsub administrators
    .help = They own every node.
key-modules-pubsub-nodes_max = Nodes in the service
    .help = Anything beyond this limit is refused.
key-modules-pubsub-subscriptions_per_account = Subscriptions per user
    .help = Affiliations count towards this limit too.
key-modules-pubsub-limits-nodes_per_account = Nodes per user
    .help = Anything beyond this limit is refused.
key-modules-pubsub-limits-items_max = Items per node
    .help = The most that a node can be set to keep.
key-modules-pubsub-limits-item_bytes_max = Maximum item size
    .help = Anything beyond this limit is refused.
key-modules-pubsub-limits-bytes_max = Storage per node
    .help = Anything beyond this limit is refused.
key-modules-pubsub-limits-subscribers_max = Subscribers per node
    .help = Affiliations count towards this limit too.

## Pages and forms

pubsub-nodes = { menu-page-nodes }
    .node = { pubsub-field-node }
    .title = { pubsub-field-title }
    .empty = There are no nodes. A node sends the items published to it to its subscribers.
pubsub-tab =
    .affiliations = { pubsub-affiliations }
    .subscriptions = { pubsub-subscriptions }
    .items = Items
    .settings = { menu-page-settings }
pubsub-affiliations = Permissions
    .name = { user-field-name }
    .member = { pubsub-field-member }
    .affiliation = { pubsub-field-affiliation }
    .empty = Nobody has a permission yet.
pubsub-subscriptions = Subscribers
    .name = { user-field-name }
    .subscriber = { pubsub-field-member }
    .state = { extension-state }
    .subscribed = Subscribed
    .pending = Awaiting approval
    .empty = There are no subscribers. Users subscribe in their clients.
pubsub-items = The last 50 items
    .id = ID
    .payload = Content
    .empty = The node has no items.
    .show = Show items
    .audited = The audit log records that you read the items.
pubsub-create = Create node
pubsub-update = Edit node
    .notifications = Notifications
    .limit = A number, or `max` for the server's limit.
pubsub-configure = XSLT style sheets
pubsub-affiliation = Set permission
pubsub-purge = Delete all items
pubsub-delete = Delete node
    .intro = Its items and subscriptions are deleted too.
pubsub-field-node = Name
pubsub-field-title = Title
pubsub-field-description = Description
pubsub-field-member = User
pubsub-field-affiliation = Permission
    .member = Read
    .publisher = Read and publish
    .publish-only = Publish only
    .owner = Owner
    .outcast = Banned
    .none = None
pubsub-field-access_model = Who may read
    .open = Everyone
    .authorize = Users whom an owner approves
    .whitelist = Users with permission
    .presence = The owner's contacts
    .roster = Contact groups that the owner chooses
pubsub-field-publish_model = Who may publish
    .publishers = { pubsub-field-access_model.whitelist }
    .subscribers = { pubsub-subscriptions }
    .open = { pubsub-field-access_model.open }
pubsub-field-subscribe = Allow subscriptions
pubsub-field-persist_items = Store items
pubsub-field-max_items = Items to keep
pubsub-field-publish_node_full = When the node is full
    .discard-oldest = Delete the oldest item
    .retract-oldest = Delete the oldest item, and notify
    .reject = Reject new items
pubsub-field-item_expire = Expiry of items
pubsub-field-deliver_notifications = Send notifications
pubsub-field-deliver_payloads = Include the content
pubsub-field-presence_based_delivery = Notify only online subscribers
pubsub-field-notify_config = Notify of changed settings
pubsub-field-notify_delete = Notify of the node's deletion
pubsub-field-notify_retract = Notify of removed items
pubsub-field-notify_sub = Notify owners of subscriptions
pubsub-field-notification_type = Message type
    .headline = Headline, not kept for offline users
    .normal = Normal
pubsub-field-send_last_published_item = Send the last item
    .never = { never }
    .on_sub = On subscription
    .on_sub_and_presence = On subscription and login
pubsub-field-max_payload_size = Largest item in bytes
pubsub-field-payload_type = Content type
pubsub-field-language = Language
pubsub-field-contact = Contact persons
pubsub-field-itemreply = Replies go to
    .owner = The owner
    .publisher = The publisher, who is then named
pubsub-field-body_xslt = URL for message texts
pubsub-field-dataform_xslt = URL for data forms
pubsub-field-roster_groups_allowed = Contact groups
    .help = One per line, as they are named in an owner's contact list.
menu-page-nodes = Pubsub nodes

## Audit log

audited-pubsub-create = { $actor } created the node { $node }
audited-pubsub-update = { $actor } edited the node { $node }
audited-pubsub-configure = { audited-pubsub-update }
audited-pubsub-set = { audited-pubsub-update }
audited-pubsub-affiliation = { $actor } changed the rights of { $member } at the node { $node }
audited-pubsub-items = { $actor } read the items of the node { $node }
audited-pubsub-purge = { $actor } deleted the items of the node { $node }
audited-pubsub-delete = { $actor } deleted the node { $node }

## Notices

pubsub-affiliation-saved = { $affiliation ->
        [outcast] Saved the ban.
       *[other] Saved the permissions.
    }
pubsub-node-created = Created the node "{ $node }".
pubsub-node-deleted = Deleted the node "{ $node }".
pubsub-node-exists = This conflicts with an existing entry. The name may be taken.
pubsub-node-not-found = There is no node "{ $node }".
pubsub-node-purged = Deleted the items of "{ $node }".
pubsub-node-saved = Saved the node "{ $node }".
pubsub-node-unnamed = The node needs a name.
pubsub-option-invalid = { $name ->
        [max_items] Enter a whole number above 0, or `max`.
        [max_payload_size] Enter a whole number above 0, or `max`.
       *[other] pubsub#{ $name } has an invalid value.
    }
pubsub-option-too-large = Enter at most { $count }.
pubsub-option-unsupported = pubsub#{ $name } cannot be enabled on this server.
