//! A broker asks for the other members of its group with code 901, or with a lookup of a special topic. It reads any
//! error code as "I am alone", and a returning master then skips its catch-up from the slave. Only a failed connection
//! makes it try again, at the next node. So a node that cannot answer closes the connection.

use crate::namesrv::handlers::member_query;
use crate::remoting::protocol::{Reply, Request};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request, result};

/// Whether a broker waits for the members of its group.
pub(super) fn is_member_query(command: &RemotingCommand) -> bool {
    matches!(command.code, request::GET_BROKER_MEMBER_GROUP | request::GET_ROUTEINFO_BY_TOPIC)
        && !command.is_oneway()
        && Request::parse(command).is_ok_and(|request| member_query(&request).is_some())
}

/// Whether the reply to such a query says only that this node cannot answer now.
pub(super) fn must_not_be_sent(reply: &Reply) -> bool {
    matches!(reply.code, result::SYSTEM_ERROR | result::SYSTEM_BUSY)
}
