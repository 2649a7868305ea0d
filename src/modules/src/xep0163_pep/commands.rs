//! The administrators' commands for an account's personal nodes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_management::Role::UserManager;
use vesta_management::coded::Result;
use vesta_management::list::Page;
use vesta_management::types::{Account, Done, OneAccount};
use vesta_management::{CommandContext, Declarations};

use crate::xep0060_pubsub::commands::no_node;
use crate::xep0060_pubsub::item_collection;
use crate::xep0060_pubsub::requests::{AsOwner, Delete, ListNodes, Set};

pub(crate) fn declare_commands(it: &mut Declarations) {
    it.define("user.nodes", "GET /users/{account}/nodes", UserManager, "Personal nodes", list_nodes);
    let text = "Remove node. Deletes the personal node with its items.";
    it.define("user.remove-node", "DELETE /users/{account}/nodes/{node}", UserManager, text, remove_node);
}

#[derive(Serialize, JsonSchema)]
struct Node {
    node: String,
    published: u64,
    #[schemars(extend("format" = "bytes"))]
    size: u64,
}

async fn node_names(call: &CommandContext, account: &Account) -> Result<Vec<String>> {
    call.require_account(account).await?;
    Ok(call.request(account, AsOwner(ListNodes)).await?.rows.into_iter().map(|row| row.node).collect())
}

async fn list_nodes(call: CommandContext, OneAccount { account }: OneAccount) -> Result<Page<Node>> {
    let mut nodes = Vec::new();
    for node in node_names(&call, &account).await? {
        let index = call.database().item_index(&account, &item_collection(&node)).await?;
        nodes.push(Node { node, published: index.len() as u64, size: index.iter().map(|item| item.bytes).sum() });
    }
    Ok(nodes.into_iter().collect())
}

#[derive(Deserialize, JsonSchema)]
struct OneNode {
    /// The account, as user@domain.
    account: Account,
    /// The node's name.
    node: String,
}

async fn remove_node(call: CommandContext, OneNode { account, node }: OneNode) -> Result<Done> {
    if !node_names(&call, &account).await?.contains(&node) {
        return Err(no_node(&node));
    }
    call.request(&account, AsOwner(Set(Delete { node: node.clone() }))).await?;
    // The delete request returns no result, so list the nodes again to check that the node is gone.
    if node_names(&call, &account).await?.contains(&node) {
        Err(failure!(Unavailable, "pep-node-not-removed", "the node could not be removed; try again"))
    } else {
        done!("pep-node-removed", "Removed the node {node:?}.", node)
    }
}
