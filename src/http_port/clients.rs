//! `/api/v1/clients`: each member's part of a page of callers, and the sum of those parts.

use crate::api::{
    ClientCredential, ClientIdentity, ClientRefusal, ClientView, ClientsCoverage, ClientsPage, ClientsQuery,
    MemberAnswer,
};
use crate::node::RunningNode;
use crate::remoting::wire::release_name;
use crate::security::access::Claim;
use crate::security::access::callers::{Caller, Identity, Refusal};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::net::IpAddr;
use storage::{Change, RouteInfo};
use tokio::time::Instant;

/// A member's part ends with the address that brings it to this many rows.
const PART_ROWS: usize = 500;

/// One member's callers. Members send this to each other, so its JSON must stay readable.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Part {
    items: Vec<ClientView>,
    /// The last address in `items`, if more may follow.
    next: Option<IpAddr>,
    coverage: ClientsCoverage,
}

pub(super) fn part(running: &RunningNode, table: &RouteInfo, query: &ClientsQuery) -> Part {
    part_of(running, table, query.after, |_, caller| selects(query, caller))
}

/// Returns the connected callers that `change` would lock out.
pub(super) fn locked_out(
    running: &RunningNode,
    table: &RouteInfo,
    change: &Change,
    after: Option<IpAddr>,
) -> Part {
    let (changed, _) = table.with(change.clone());
    part_of(running, table, after, |address, Caller { identity, connections, activity }| {
        let claim = identity.as_ref().map_or(&Claim::Unsigned, |identity| &identity.claim);
        let is_lost =
            |demand| running.server.access().newly_refused(demand, claim, [table, &changed]).is_some();
        *connections > 0 && activity.demands(address).into_iter().any(is_lost)
    })
}

fn part_of(
    running: &RunningNode,
    table: &RouteInfo,
    after: Option<IpAddr>,
    selects: impl Fn(IpAddr, &Caller) -> bool,
) -> Part {
    let (now, now_unix_ms) = (Instant::now(), running.node.runtime().unix_ms());
    let unix_ms = |at: Instant| {
        now_unix_ms.saturating_sub(u64::try_from(now.duration_since(at).as_millis()).unwrap_or(u64::MAX))
    };
    let callers = running.server.callers();
    let (mut items, mut next) = (Vec::new(), None);
    for (address, rows) in callers.after(after) {
        let selected = rows.into_iter().filter(|caller| selects(address, caller));
        items.extend(selected.map(|caller| view(address, caller, table, unix_ms)));
        if items.len() >= PART_ROWS {
            next = Some(address);
            break;
        }
    }
    let (since, dropped_until) = callers.coverage();
    let coverage =
        ClientsCoverage { since_unix_ms: unix_ms(since), dropped_until_unix_ms: dropped_until.map(unix_ms) };
    Part { items, next, coverage }
}

fn selects(query: &ClientsQuery, Caller { identity, activity, .. }: &Caller) -> bool {
    let last =
        if query.refused { activity.refusal.as_ref().map(|refusal| refusal.at) } else { Some(activity.last) };
    let may_be = |user: &str| match identity.as_ref().map(|identity| &identity.claim) {
        Some(Claim::Unsigned) => false,
        Some(Claim::Proven(name, _)) => name == user,
        Some(Claim::Failed(name)) => name == user,
        None => true,
    };
    last.is_some_and(|at| query.since_seconds.is_none_or(|seconds| at.elapsed().as_secs() < seconds))
        && query.user.as_deref().is_none_or(may_be)
        && query.topic.as_deref().is_none_or(|topic| activity.may_use(topic))
}

fn view(address: IpAddr, caller: Caller, table: &RouteInfo, unix_ms: impl Fn(Instant) -> u64) -> ClientView {
    let Caller { identity, connections, activity } = caller;
    ClientView {
        identity: describe(address, identity, table),
        nodes: Vec::new(),
        connections,
        first_unix_ms: unix_ms(activity.first),
        last_unix_ms: unix_ms(activity.last),
        requests: activity.requests,
        needed_role: activity.needed,
        topic_count: activity.topic_count(),
        last_refusal: activity.refusal.map(|Refusal { at, verdict, denial }| ClientRefusal {
            unix_ms: unix_ms(at),
            verdict,
            reason: denial.to_string(),
        }),
    }
}

fn describe(address: IpAddr, identity: Option<Identity>, table: &RouteInfo) -> ClientIdentity {
    let language = identity.as_ref().map(|identity| identity.language.name().to_owned());
    let release = identity.as_ref().and_then(|identity| release_name(identity.version));
    let (credential, user, secret_number) = match identity.map(|identity| identity.claim) {
        None => (ClientCredential::Several, None, None),
        Some(Claim::Unsigned) => (ClientCredential::None, None, None),
        Some(Claim::Failed(name)) => (ClientCredential::Unproven, Some(name), None),
        Some(Claim::Proven(name, secret)) => {
            let index =
                table.user(&name).and_then(|(_, user)| user.secrets.iter().position(|own| *own == secret));
            let credential = if index.is_some() { ClientCredential::User } else { ClientCredential::Revoked };
            (credential, Some(name.into()), index.map(|index| index + 1))
        }
    };
    ClientIdentity { address, credential, user, secret_number, language, release }
}

/// Joins the members' parts. The page ends with the shortest, so it has all that is known about its addresses.
pub(super) fn page(answers: Vec<MemberAnswer<Value>>) -> ClientsPage {
    let mut page = ClientsPage { items: Vec::new(), next: None, nodes: Vec::new() };
    for MemberAnswer { id, answer, code, error } in answers {
        page.nodes.push(match answer.map(serde_json::from_value).transpose() {
            Ok(part) => {
                let answer = part.map(|Part { items, next, coverage }| {
                    page.items.extend(items.into_iter().map(|item| ClientView { nodes: vec![id], ..item }));
                    page.next = page.next.into_iter().chain(next).min();
                    coverage
                });
                MemberAnswer { id, answer, code, error }
            }
            Err(error) => {
                let error = Some(format!("its answer is unreadable: {error}"));
                MemberAnswer { id, answer: None, code: Some("unsupported".into()), error }
            }
        });
    }
    page.items.retain(|item| page.next.is_none_or(|last| item.identity.address <= last));
    page.items.sort_by(|a, b| a.identity.cmp(&b.identity));
    page.items.dedup_by(|other, kept| {
        let is_same = other.identity == kept.identity;
        if is_same {
            add(kept, other);
        }
        is_same
    });
    page
}

fn add(sum: &mut ClientView, other: &mut ClientView) {
    sum.nodes.append(&mut other.nodes);
    sum.nodes.dedup();
    sum.connections += other.connections;
    sum.first_unix_ms = sum.first_unix_ms.min(other.first_unix_ms);
    sum.last_unix_ms = sum.last_unix_ms.max(other.last_unix_ms);
    sum.requests += other.requests;
    sum.needed_role = sum.needed_role.max(other.needed_role);
    sum.topic_count = sum.topic_count.zip(other.topic_count).map(|(a, b)| a.max(b));
    let refusals = sum.last_refusal.take().into_iter().chain(other.last_refusal.take());
    sum.last_refusal = refusals.max_by_key(|refusal| refusal.unix_ms);
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn member(id: u64, hosts: &[u8], has_more: bool) -> MemberAnswer<Value> {
        let item = |host| {
            json!({"address": format!("10.0.0.{host}"), "credential": "none", "nodes": [], "connections": 1,
                "firstUnixMs": id, "lastUnixMs": id, "requests": 2, "neededRole": "client", "topicCount": id})
        };
        let items: Vec<_> = hosts.iter().map(item).collect();
        let next = items.last().filter(|_| has_more).map(|last| last["address"].clone());
        let answer = Some(json!({"items": items, "next": next, "coverage": {"sinceUnixMs": 1}}));
        MemberAnswer { id, answer, code: None, error: None }
    }

    #[test]
    fn page_has_only_the_addresses_that_all_members_have_covered() {
        let page =
            page(vec![member(1, &[2, 30], true), member(2, &[2, 10], true), member(3, &[9, 40], false)]);
        assert_eq!(page.next, Some([10, 0, 0, 10].into()));
        assert_eq!(Vec::from_iter(page.items.iter().map(|item| &item.nodes[..])), [&[1, 2][..], &[3], &[2]]);
        let ClientView { connections, first_unix_ms, last_unix_ms, requests, topic_count, .. } =
            page.items[0];
        assert_eq!((connections, first_unix_ms, last_unix_ms, requests, topic_count), (2, 1, 2, 4, Some(2)));
    }

    #[test]
    fn member_with_an_unreadable_answer_is_named() {
        let page = page(vec![MemberAnswer { answer: Some(json!(7)), ..member(1, &[], false) }]);
        assert_eq!(page.nodes[0].code.as_deref(), Some("unsupported"));
    }
}
