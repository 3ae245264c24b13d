//! `/api/v1/lockouts`: says whom a change of access would lock out, and changes nothing.
//!
//! The members only tell what their brokers have signed with. This node decides, with tables that are known to be current.

use super::browse::ask_all;
use super::changed::Changed;
use super::error::ApiError;
use super::lists::Lookup;
use super::{clients, settings, users};
use crate::api::{AccessChange, Freshness, LockedOutBroker, Lockouts, LockoutsQuery, MemberAnswer};
use crate::node::RunningNode;
use crate::remoting::wire::codes::request::REGISTER_BROKER;
use crate::security::access::broker_proofs::Claimants;
use crate::security::access::{AccessRules, Claim, Credential, Demand};
use axum::extract::State;
use axum::http::StatusCode;
use axum::{Extension, Json};
use raft::util::on_thread;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;
use storage::RouteInfo;
use storage::command::Name;
use storage::route_info::BrokerKey;
use storage::user::Role;
use tokio::time::Instant;

/// A member that hangs delays a change by this much.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn list(
    State(running): State<RunningNode>,
    Extension(caller): Extension<Credential>,
    Json(LockoutsQuery { of, after }): Json<LockoutsQuery>,
) -> Result<Changed<Lockouts>, ApiError> {
    let change = match of {
        AccessChange::Setting(setting) => settings::plan(&running, setting).await?.1,
        AccessChange::User(request) => users::plan(&running, request).await?,
    };
    let table = Freshness::CURRENT.table(&running).await?;
    let version = change.needs_version();
    if version > table.cluster_version() {
        let why =
            format!("this needs cluster version {version}; finish the upgrade (`raft-namesrv docs upgrade`)");
        return Err(ApiError::refused(StatusCode::CONFLICT, why));
    }
    let (changed, outcome) = table.with(change.clone());
    users::check_outcome(&change, &outcome, &changed)?;

    let (deadline, is_first) = (Instant::now() + MEMBER_TIMEOUT, after.is_none());
    let ask = async |lookup| ask_all(&running, &lookup, &caller, deadline).await;
    let (claims, callers) = tokio::join!(
        async { if is_first { ask(Lookup::BrokerClaims {}).await } else { Vec::new() } },
        ask(Lookup::LockedOutClients(Box::new(change), after))
    );
    let found = on_thread(move || {
        let claims = parse(claims);
        let (brokers, unchecked_brokers) = match is_first {
            true => brokers(running.server.access(), [&table, &changed], &claims),
            false => (Vec::new(), 0),
        };
        Lockouts { brokers, unchecked_brokers, clients: clients::page(callers) }
    });
    found
        .await
        .map(|found| Changed::by(&outcome, found))
        .map_err(|error| ApiError::refused(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))
}

fn parse(answers: Vec<MemberAnswer<Value>>) -> Vec<Claimants> {
    let of_member =
        |member: MemberAnswer<Value>| serde_json::from_value::<Vec<Claimants>>(member.answer?).ok();
    answers.into_iter().filter_map(of_member).flatten().collect()
}

/// Returns the brokers that any member would newly refuse, and the number of those that no member knows.
fn brokers(
    rules: &AccessRules,
    tables: [&RouteInfo; 2],
    claims: &[Claimants],
) -> (Vec<LockedOutBroker>, usize) {
    let mut seen = BTreeMap::<&BrokerKey, Vec<(&Claim, IpAddr)>>::new();
    for (claim, claimants) in claims {
        claimants.iter().for_each(|(key, peer)| seen.entry(key).or_default().push((claim, *peer)));
    }
    let locked_out = |(key, broker): (BrokerKey, Name)| {
        let seen = seen.get(&key)?;
        // A member that lags cannot verify a new secret.
        let is_proven =
            |name: &str| seen.iter().any(|(claim, _)| matches!(claim, Claim::Proven(own, _) if own == name));
        let mut believed =
            seen.iter().filter(|(claim, _)| !matches!(claim, Claim::Failed(name) if is_proven(name)));
        let denial = believed.find_map(|&(claim, peer)| {
            rules.newly_refused(Demand { code: REGISTER_BROKER, needed: Role::Broker, peer }, claim, tables)
        })?;
        Some(LockedOutBroker { broker, address: key.address, reason: denial.to_string() })
    };
    let mut brokers = Vec::from_iter(known(tables[0]).into_iter().filter_map(locked_out));
    brokers.sort();
    (brokers, tables[0].live_brokers().filter(|(key, _)| !seen.contains_key(key)).count())
}

/// Returns the name of each registered broker, and of each replica, which may register with other nameservers.
fn known(table: &RouteInfo) -> BTreeMap<BrokerKey, Name> {
    let replicas = table.controlled_groups().flat_map(|(name, group)| {
        let key = |address: &Name| BrokerKey { cluster: group.cluster.clone(), address: address.clone() };
        group.replicas.values().map(move |replica| (key(&replica.address), name.clone()))
    });
    replicas.chain(table.live_brokers().map(|(key, live)| (key.clone(), live.broker.clone()))).collect()
}
