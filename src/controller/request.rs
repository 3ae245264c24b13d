//! Parses the controller's requests.

use crate::limits::CONTROLLER_BODY_BYTES_MAX;
use crate::liveness::Heartbeat;
use crate::remoting::protocol::{Reply, is_designated_election, remarks};
use crate::remoting::request_kinds::{Handler, RequestKind};
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::{request as code, result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;
use storage::command::Name;
use storage::limits::NAME_BYTES_MAX;

/// The heartbeat timeout of a broker that does not specify one.
pub(super) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);
/// Longer heartbeat timeouts are shortened to this, so that no dead broker is tracked indefinitely.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// A parsed controller request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Request {
    /// Code 904 with a replica id.
    Heartbeat(Name, Heartbeat),
    /// Code 1005.
    Metadata,
    /// Code 1006, with broker names.
    SyncStateData(Vec<Name>),
    /// A request about the group with this broker name.
    Group(Name, GroupRequest),
}

/// A request about one group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum GroupRequest {
    /// Code 1012.
    NextId { cluster: Name },
    /// Code 1013.
    ApplyId { cluster: Name, id: i64, check_code: Name },
    /// Code 1003. Brokers before 5.1.1 send no id.
    Register { cluster: Name, id: Option<i64>, address: Name },
    /// Code 1004.
    ReplicaInfo,
    /// Code 1002 from the broker with this id.
    Elect(i64),
    /// Code 1002 from an operator, with the id of the new master.
    Designate(i64),
    /// Code 1001.
    AlterSet { master: i64, master_epoch: i32, set: SyncStateSet },
    /// Code 1011. Without ids, it removes the whole group.
    Clean { ids: BTreeSet<i64>, even_if_alive: bool },
}

/// A SyncStateSet as it appears in bodies.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SyncStateSet {
    #[serde(rename = "syncStateSet")]
    pub(crate) members: BTreeSet<i64>,
    #[serde(rename = "syncStateSetEpoch")]
    pub(crate) epoch: i32,
}

/// Returns whether a request is for the controller rather than the nameserver.
pub(crate) fn is_for_controller(command: &RemotingCommand) -> bool {
    match RequestKind::of(command.code).handler {
        Handler::Controller => true,
        Handler::ControllerIfReplica => command.field("brokerId").is_some(),
        Handler::Nameserver => false,
    }
}

impl Request {
    /// Parses a command for which [`is_for_controller`] holds.
    ///
    /// # Errors
    /// Returns the reply that rejects the request.
    pub(crate) fn parse(command: &RemotingCommand) -> Result<Self, Reply> {
        Ok(match command.code {
            code::CONTROLLER_GET_METADATA_INFO => Self::Metadata,
            code::CONTROLLER_GET_SYNC_STATE_DATA => Self::SyncStateData(broker_names(command)?),
            code::BROKER_HEARTBEAT => Self::Heartbeat(name(command, "brokerName")?, heartbeat(command)?),
            _ => Self::Group(name(command, "brokerName")?, GroupRequest::parse(command)?),
        })
    }
}

impl GroupRequest {
    fn parse(command: &RemotingCommand) -> Result<Self, Reply> {
        let cluster = || name(command, "clusterName");
        Ok(match command.code {
            code::CONTROLLER_GET_NEXT_BROKER_ID => Self::NextId { cluster: cluster()? },
            code::CONTROLLER_APPLY_BROKER_ID => Self::ApplyId {
                cluster: cluster()?,
                id: number(command, "appliedBrokerId")?,
                check_code: name(command, "registerCheckCode")?,
            },
            code::CONTROLLER_REGISTER_BROKER => Self::Register {
                cluster: cluster()?,
                id: optional_number(command, "brokerId")?,
                address: name(command, "brokerAddress")?,
            },
            code::CONTROLLER_GET_REPLICA_INFO => Self::ReplicaInfo,
            code::CONTROLLER_ELECT_MASTER if is_designated_election(command) => {
                Self::Designate(number(command, "brokerId")?)
            }
            code::CONTROLLER_ELECT_MASTER => Self::Elect(number(command, "brokerId")?),
            code::CONTROLLER_ALTER_SYNC_STATE_SET => Self::AlterSet {
                master: number(command, "masterBrokerId")?,
                master_epoch: number(command, "masterEpoch")?,
                set: body(command)?,
            },
            code::CLEAN_BROKER_DATA => Self::Clean {
                ids: ids_to_clean(command)?,
                even_if_alive: command
                    .field("isCleanLivingBroker")
                    .is_some_and(|text| text.eq_ignore_ascii_case("true")),
            },
            other => {
                return Err(Reply::refused(
                    result::REQUEST_CODE_NOT_SUPPORTED,
                    remarks::not_supported(other),
                ));
            }
        })
    }

    /// Returns whether the decision depends on which replicas are alive.
    pub(super) fn needs_survey(&self) -> bool {
        !matches!(self, Self::NextId { .. } | Self::ReplicaInfo)
    }
}

fn heartbeat(command: &RemotingCommand) -> Result<Heartbeat, Reply> {
    let timeout = optional_number(command, "heartbeatTimeoutMills")?.map(Duration::from_millis);
    let max_offset = optional_number(command, "maxOffset")?;
    let confirmed = optional_number(command, "confirmOffset")?;
    Ok(Heartbeat {
        id: number(command, "brokerId")?,
        address: name(command, "brokerAddr")?,
        cluster: name(command, "clusterName")?,
        epoch: optional_number(command, "epoch")?.unwrap_or(-1),
        max_offset: max_offset.unwrap_or(-1),
        has_lost_log: max_offset.is_some() && confirmed > max_offset,
        confirmed,
        version: Some(command.version),
        priority: optional_number(command, "electionPriority")?.unwrap_or(i32::MAX),
        timeout: timeout.unwrap_or(TIMEOUT_DEFAULT).min(TIMEOUT_MAX),
    })
}

fn broker_names(command: &RemotingCommand) -> Result<Vec<Name>, Reply> {
    let names: BTreeSet<Name> = if command.body.is_empty() { BTreeSet::new() } else { body(command)? };
    if names.is_empty() {
        return Err(Reply::error(remarks::NO_RESPONSE_CODE));
    }
    Ok(names.into_iter().collect())
}

fn ids_to_clean(command: &RemotingCommand) -> Result<BTreeSet<i64>, Reply> {
    const KEY: &str = "brokerControllerIdsToClean";
    let Some(list) = command.field(KEY) else { return Ok(BTreeSet::new()) };
    // A list without a valid id must not be mistaken for a request to remove the whole group.
    let ids = list.trim().trim_end_matches(';').split(';').map(|id| id.trim().parse());
    ids.collect::<Result<_, _>>().map_err(|_| {
        let remark = format!("Please set the option <{KEY}> according to the format, such as 1;2");
        Reply::refused(result::CONTROLLER_INVALID_CLEAN, remark)
    })
}

fn name(command: &RemotingCommand, key: &str) -> Result<Name, Reply> {
    let text = command.field(key).ok_or_else(|| Reply::error(remarks::missing_field(key)))?;
    if text.len() > NAME_BYTES_MAX {
        return Err(Reply::error(remarks::too_long(key, text, NAME_BYTES_MAX)));
    }
    Ok(text.into())
}

fn number<T: FromStr>(command: &RemotingCommand, key: &str) -> Result<T, Reply> {
    optional_number(command, key)?.ok_or_else(|| Reply::error(remarks::missing_field(key)))
}

fn optional_number<T: FromStr>(command: &RemotingCommand, key: &str) -> Result<Option<T>, Reply> {
    let parsed = command.field(key).map(str::parse).transpose();
    parsed.map_err(|_| Reply::error(format!("the header field {key} is not a number in the allowed range")))
}

fn body<T: DeserializeOwned>(command: &RemotingCommand) -> Result<T, Reply> {
    let bytes = command.body.len();
    if bytes > CONTROLLER_BODY_BYTES_MAX {
        return Err(Reply::error(remarks::too_many_bytes(
            "the body's contents",
            bytes,
            CONTROLLER_BODY_BYTES_MAX,
        )));
    }
    // The parser's own message may quote the body.
    serde_json::from_slice(&command.body)
        .map_err(|error| Reply::error(format!("the body is invalid at column {}", error.column())))
}
