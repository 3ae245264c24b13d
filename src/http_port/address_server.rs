//! `GET /rocketmq/nsaddr`: the list of nameservers, as RocketMQ's clients and brokers fetch it from an
//! address server.

use crate::node::RunningNode;
use crate::node::status::Readiness;
use axum::extract::State;
use axum::http::StatusCode;
use raft::{Phase, check_peer_address};

/// Returns the published client addresses of all members, sorted by id. A member that is down stays listed:
/// brokers register only with listed nodes, and clients skip a closed port. A new node publishes its address
/// once it has caught up.
///
/// On any status other than 200, a client keeps its current list.
pub(super) async fn list(State(running): State<RunningNode>) -> Result<String, (StatusCode, &'static str)> {
    let (status, table) = (running.node.status(), running.node.table());
    let unknown = |why| Err((StatusCode::SERVICE_UNAVAILABLE, why));
    let may_know = status.phase == Phase::Recovered || Readiness::of(&running).ready;
    if !may_know || status.lag.is_behind {
        return unknown("this node may not know the members: see /readyz for the reason\n");
    }
    let members =
        table.nodes_with_addresses().filter(|id| status.members.iter().any(|known| known.member.id == *id));
    let published = members.filter_map(|id| table.addresses_of(id)).map(|addresses| &*addresses.client);
    let usable: Vec<&str> = published.filter(|address| check_peer_address(address).is_ok()).collect();
    if usable.is_empty() {
        return unknown(
            "no member has published an address for clients: set advertiseAddress, or finish the upgrade\n",
        );
    }
    Ok(usable.join(";"))
}
