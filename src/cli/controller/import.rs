//! `controller import`: copies groups from a Java controller.

use crate::api::{ImportRequest, routes};
use crate::cli::client::Client;
use crate::cli::one_cluster;
use crate::cli::target::{Addresses, Target, combine_failures};
use crate::cli::{Failure, http, output, output::Format};
use crate::controller::{ForeignGroup, SyncStateData};
use crate::remoting::protocol::body::clusters_of_cluster_info;
use crate::remoting::wire::codes::request;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use storage::command::Name;
use storage::controller::id_list;

/// Flags of `controller import`.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The Java controller, as in the brokers' controllerAddr
    #[arg(long, value_name = "ADDRESSES")]
    from: Addresses,
    /// The nameservers that list the broker names, which a controller cannot do [default: those of --addr]
    #[arg(long, value_name = "ADDRESSES")]
    names_from: Option<Addresses>,
    /// Import only this group, even if no nameserver lists it; may be repeated
    #[arg(long = "group", value_name = "CLUSTER/BROKER", value_parser = parse_group, conflicts_with = "names_from")]
    groups: Vec<(Name, Name)>,
    /// Show what would be imported, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    target: Target,
}

/// Parses a group into its broker name and its cluster.
fn parse_group(text: &str) -> Result<(Name, Name), String> {
    match text.split_once('/') {
        Some((cluster, broker)) if !cluster.is_empty() && !broker.is_empty() => {
            Ok((broker.into(), cluster.into()))
        }
        _ => Err("expected a cluster and a broker name, such as DefaultCluster/broker-a".to_owned()),
    }
}

/// What happened to one broker name.
#[derive(Debug, Serialize)]
struct Row {
    broker: Name,
    result: Verdict,
    /// The group at the source.
    source: Option<ForeignGroup>,
    error: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Verdict {
    Imported,
    WouldImport,
    Unchanged,
    /// The brokers are not in controller mode, or belong to another controller.
    NotAtSource,
    Failed,
}

/// Imports each group separately. Repeating the command is safe.
///
/// # Errors
/// Fails if the source has none of the groups, or any group cannot be imported.
pub(super) async fn run(args: &Args) -> Result<(), Failure> {
    let timeout = args.target.timeout();
    let target = one_cluster::check(&args.target).await?;
    // One error is clearer than one for each group.
    http::any_member(&target).await?;
    let clusters = clusters_by_broker(args).await?;
    let mut source = connect_to_leader(&args.from, timeout).await?;
    let mut rows = Vec::new();
    for (broker, cluster) in clusters {
        let mut row = Row { broker, result: Verdict::NotAtSource, source: None, error: None };
        if let Err(failure) = import(args, &mut source, &target, cluster, &mut row).await {
            row.result = Verdict::Failed;
            row.error = Some(failure.message);
        }
        rows.push(row);
    }
    print(&rows, args.target.format())?;
    let count = |verdict: Verdict| rows.iter().filter(|row| row.result == verdict).count();
    let (failed, missing) = (count(Verdict::Failed), count(Verdict::NotAtSource));
    if failed > 0 {
        return Err(Failure::refused(format!("{failed} of {} groups could not be imported", rows.len())));
    }
    if missing == rows.len() || missing > 0 && !args.groups.is_empty() {
        let (from, all) = (&args.from, rows.len());
        return Err(Failure::refused(format!(
            "{from} does not have {missing} of the {all} groups; check --from"
        )));
    }
    Ok(())
}

/// Returns the broker names to import, each with its cluster.
async fn clusters_by_broker(args: &Args) -> Result<BTreeMap<Name, Name>, Failure> {
    if !args.groups.is_empty() {
        return Ok(args.groups.iter().cloned().collect());
    }
    let addresses = args.names_from.as_ref().map_or(args.target.addresses(), |names_from| &names_from.0);
    let list = async |address: &str| {
        let mut client = Client::connect(address, args.target.timeout()).await?;
        let command = client.request(request::GET_BROKER_CLUSTER_INFO);
        let body = client.must(&command).await?.body;
        clusters_of_cluster_info(&String::from_utf8_lossy(&body))
            .map_err(|why| Failure::refused(format!("{address} sent invalid cluster info: {why}")))
    };
    let clusters = first(addresses, list).await?;
    if clusters.is_empty() {
        let advice = "pass the brokers' nameservers with --names-from, or the groups with --group";
        return Err(Failure::refused(format!(
            "no broker is registered with {}; {advice}",
            addresses.join(",")
        )));
    }
    Ok(clusters)
}

async fn connect_to_leader(Addresses(members): &Addresses, timeout: Duration) -> Result<Client, Failure> {
    let connect = async |address: &str| {
        let mut client = Client::connect(address, timeout).await?;
        let command = client.request(request::CONTROLLER_GET_METADATA_INFO);
        let metadata = client.must(&command).await?;
        match metadata.field("controllerLeaderAddress") {
            _ if metadata.field("isLeader") == Some("true") => Ok(client),
            Some(leader) => Client::connect(leader, timeout).await,
            None => Err(Failure::refused(format!("the controller at {address} has no leader; try again"))),
        }
    };
    first(members, connect).await
}

async fn first<T>(
    addresses: &[String],
    query: impl AsyncFn(&str) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let mut failures = Vec::new();
    for address in addresses {
        match query(address).await {
            Ok(result) => return Ok(result),
            Err(failure) => failures.push(failure),
        }
    }
    Err(combine_failures(failures))
}

async fn import(
    args: &Args,
    source: &mut Client,
    target: &Target,
    cluster: Name,
    row: &mut Row,
) -> Result<(), Failure> {
    let Some(group) = read_group(source, &row.broker, cluster).await? else { return Ok(()) };
    row.source = Some(group.clone());
    let import = ImportRequest { broker: row.broker.clone(), source: group, dry_run: args.dry_run };
    let done = http::operate(target, &routes::IMPORT.request(&import), target.timeout()).await?;
    row.result = match done.change {
        None => Verdict::Unchanged,
        Some(_) if args.dry_run => Verdict::WouldImport,
        Some(_) => Verdict::Imported,
    };
    Ok(())
}

async fn read_group(
    source: &mut Client,
    broker: &Name,
    cluster: Name,
) -> Result<Option<ForeignGroup>, Failure> {
    let command =
        source.request(request::CONTROLLER_GET_SYNC_STATE_DATA).with_body(json!([broker]).to_string());
    let mut data: SyncStateData =
        serde_json::from_slice(&source.must(&command).await?.body).map_err(|error| {
            Failure::refused(format!("the source sent invalid data; it needs 5.1.1 or later: {error}"))
        })?;
    let Some(state) = data.replicas_info_table.remove(broker) else { return Ok(None) };
    let command = source.request(request::CONTROLLER_GET_NEXT_BROKER_ID);
    let response = source.must(&command.with("clusterName", &cluster).with("brokerName", broker)).await?;
    let next_id = response.field("nextBrokerId").and_then(|id| id.parse().ok());
    let next_id = next_id.ok_or_else(|| Failure::refused("the source sent no nextBrokerId".to_owned()))?;
    Ok(Some(ForeignGroup { cluster, next_id, state }))
}

fn print(rows: &[Row], format: Format) -> Result<(), Failure> {
    if format == Format::Json {
        return Ok(output::json(&rows)?);
    }
    let cells = |row: &Row| {
        let result = match row.result {
            Verdict::Imported => "imported",
            Verdict::WouldImport => "would be imported",
            Verdict::Unchanged => "unchanged",
            Verdict::NotAtSource => "not at the source",
            Verdict::Failed => row.error.as_deref().unwrap_or_default(),
        };
        let [master, epoch, set, set_epoch] = row.source.as_ref().map_or_else(Default::default, |group| {
            let state = &group.state;
            [
                state.master_broker_id.map_or_else(|| "none".to_owned(), |id| id.to_string()),
                state.master_epoch.to_string(),
                id_list(state.in_sync_replicas.iter().map(|replica| &replica.broker_id)),
                state.sync_state_set_epoch.to_string(),
            ]
        });
        [row.broker.to_string(), master, epoch, set, set_epoch, result.to_owned()]
    };
    Ok(output::table(
        ["BROKER", "MASTER", "EPOCH", "IN SYNC", "SET EPOCH", "RESULT"],
        rows.iter().map(cells).collect(),
    )?)
}
