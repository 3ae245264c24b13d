//! Tells a node that has no id yet where the members' HTTP ports are. It has to prove the peer secret or certificate,
//! gets one message, and can ask for nothing else.

use super::connector::{Authenticated, HANDSHAKE_MAX, broken};
use super::handshake::{self, ChannelKind, Client, HandshakeError, PROTOCOL};
use super::incarnation::{Message, receive};
use super::node_info::{NAMELESS, NodeInfo};
use super::stream::{PeerNetwork, TcpPeers};
use super::tls;
use crate::api::{Member, PeerCredentials};
use crate::limits::ADDRESSES_PER_NAME_MAX;
use serde::{Deserialize, Serialize};
use storage::runtime::SystemRuntime;
use tokio::time::timeout;

/// What a member knows of the others.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    /// The member's cluster.
    pub cluster_id: u128,
    /// The peer address and the HTTP address of each member that has published one.
    pub addresses: Vec<(String, String)>,
}

impl Message for Introduction {
    const NAME: &'static str = "introduction";
}

/// Asks the node at a member's address, whatever its id is by now. Returns `None` if it is in no cluster.
///
/// # Errors
/// The node cannot be reached, refuses the credentials, or is too old.
pub async fn ask_introduction(
    credentials: &PeerCredentials,
    member: &Member,
) -> Result<Option<Introduction>, String> {
    let (network, name) = (TcpPeers::unbound(), &member.address);
    let late = || broken("timed out");
    let resolved = timeout(HANDSHAKE_MAX, network.resolve(name)).await.map_err(|_| late().to_string())?;
    let mut result = Err(broken("the name resolves to no usable address"));
    for address in resolved.map_err(|error| error.to_string())?.iter().take(ADDRESSES_PER_NAME_MAX) {
        let asking = async {
            let mut connection = shake_hands(credentials, &network, name, address).await?;
            match connection.info.cluster_id {
                Some(_) => receive(&mut connection.stream, &connection.session).await.map(Some),
                None => Ok(None),
            }
        };
        result = timeout(HANDSHAKE_MAX, asking).await.unwrap_or_else(|_| Err(late()));
        if result.is_ok() {
            break;
        }
    }
    result.map_err(|error| error.to_string())
}

async fn shake_hands(
    credentials: &PeerCredentials,
    network: &TcpPeers,
    name: &str,
    address: &str,
) -> Result<Authenticated, HandshakeError> {
    let stream = tls::connect_mutual(credentials, network.connect(address).await?, name).await?;
    let client = Client {
        protocol: PROTOCOL,
        secret: credentials.own_secret(),
        channel: ChannelKind::Call,
        target: NAMELESS,
        target_directory: None,
        info: NodeInfo::nameless(credentials),
        nonce: handshake::nonce(&SystemRuntime),
    };
    Authenticated::as_client(credentials, stream, client).await
}
