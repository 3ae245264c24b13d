//! `settings`: reads settings (request code 319) and changes the cluster's: those about access over HTTP, and the
//! others with code 318.

use super::client::Client;
use super::lockouts::Guard;
use super::{Failure, export, http, one_cluster, output, output::Format, target::Target};
use crate::api::{AccessChange, AccessSetting, routes};
use crate::config::upstream::ENVIRONMENT_KEY;
use crate::config::{parse_access, parse_replicated, read_replicated};
use crate::remoting::protocol::ReadMode;
use crate::remoting::protocol::properties;
use crate::remoting::wire::codes::request;
use clap::Subcommand;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use storage::ClusterVersion;
use storage::access::ACCESS_SETTINGS;
use storage::cluster_version::Feature;
use storage::settings::{SettingKind, Settings};

/// Flags of `settings`.
#[derive(Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum Action {
    /// Show all settings or one, including any differences between the addresses
    #[command(alias = "list")]
    Get {
        /// Show only this key [default: all]
        key: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Change a replicated setting on all nodes, in one log entry; aclMode, aclOpenReads and writeNetworks need a token
    Set {
        /// Java property name
        key: String,
        /// New value
        value: String,
        #[command(flatten)]
        guard: Guard,
        #[command(flatten)]
        target: Target,
    },
    /// Export the replicated settings as a properties file
    Export {
        /// Output file, or - for stdout
        file: PathBuf,
        /// Export a node's local state without contacting the leader, for a cluster that has lost its
        /// majority
        #[arg(long)]
        stale: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Import replicated settings from a properties file, atomically in one log entry
    Import {
        /// Input file
        file: PathBuf,
        #[command(flatten)]
        target: Target,
    },
}

type Pairs = BTreeMap<String, String>;

/// Shows or changes settings.
///
/// # Errors
/// Fails if no node responds, or the change is rejected or has no effect.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    match &args.action {
        None => get(None, &args.target).await,
        Some(Action::Get { key, target }) => get(key.as_deref(), target).await,
        Some(Action::Set { key, value, guard, target }) => set(key, value, *guard, target).await,
        Some(Action::Export { file, stale, target }) => export(file, *stale, target).await,
        Some(Action::Import { file, target }) => import(file, target).await,
    }
}

async fn get(wanted: Option<&str>, target: &Target) -> Result<(), Failure> {
    let all = target.each(async |address| settings(address, wanted, target).await).await;
    let known = all.responses.iter().any(|(_, settings)| !settings.is_empty());
    if all.responses.is_empty() {
        return all.result(None);
    }
    if let Some(key) = wanted.filter(|_| !known) {
        return all.result(Some(Failure::not_found(format!("no setting is named {key}"))));
    }
    match target.format() {
        Format::Json => output::json(&all.responses.iter().cloned().collect::<BTreeMap<_, _>>())?,
        Format::Text => print(&all.responses)?,
    }
    all.result(None)
}

/// Fetches all settings from one address, or only `wanted`.
async fn settings(address: &str, wanted: Option<&str>, target: &Target) -> Result<Pairs, Failure> {
    let settings = Client::connect(address, target.timeout()).await?.settings().await?;
    Ok(settings.into_iter().filter(|(key, _)| wanted.is_none_or(|w| w == key)).collect())
}

/// Prints one line per setting if all addresses agree, and one line per address otherwise.
fn print(nodes: &[(&str, Pairs)]) -> Result<(), Failure> {
    let keys: BTreeSet<&String> = nodes.iter().flat_map(|(_, settings)| settings.keys()).collect();
    for key in keys {
        let values: Vec<(&str, Option<&String>)> =
            nodes.iter().map(|(node, settings)| (*node, settings.get(key))).collect();
        let same = values.windows(2).all(|pair| matches!(pair, [a, b] if a.1 == b.1));
        if let (true, Some((_, Some(value)))) = (same, values.first()) {
            output::line(&format!("{key}={value}"))?;
            continue;
        }
        for (node, value) in values {
            let value = value.map_or("(not set)", String::as_str);
            output::line(&format!("{key}={value}   at {node}"))?;
        }
    }
    Ok(())
}

async fn set(key: &str, value: &str, guard: Guard, target: &Target) -> Result<(), Failure> {
    if key.contains(['\n', '=', ':', ' ']) || value.contains('\n') {
        return Err(Failure::arguments(format!(
            "'{key}={value}' is not a single property; expected key=value on one line"
        )));
    }
    let is_about_access = ACCESS_SETTINGS.contains(&key);
    if guard.dry_run && !is_about_access {
        let keys = ACCESS_SETTINGS.join(", ");
        return Err(Failure::arguments(format!("--dry-run works only for {keys}; nothing was changed")));
    }
    let target = &one_cluster::check(target).await?;
    if is_about_access {
        return set_access(key, value, guard, target).await;
    }
    if Settings::kind(key) == SettingKind::Unknown {
        return set_unknown(key, value, target).await;
    }
    let (value, warning) = parse_replicated(key, value)
        .map_err(|why| Failure::refused(format!("{why}; nothing was changed")))?;
    if let Some(warning) = &warning {
        output::warning(warning);
    }
    let wanted = Pairs::from([(key.into(), value.clone())]);
    check_in_effect(&wanted, &update_at_first(&wanted, target).await?)?;
    if key == ENVIRONMENT_KEY {
        output::warning(&format!("{key} is stored, but each node uses the value that it was started with"));
    } else if Settings::kind(key) == SettingKind::WithoutEffect {
        output::warning(&format!("{key} is stored, but has no effect on raft-namesrv"));
    }
    print_set(key, &value, target)
}

async fn set_access(key: &str, value: &str, guard: Guard, target: &Target) -> Result<(), Failure> {
    let (value, warning) =
        parse_access(key, value).map_err(|why| Failure::refused(format!("{why}; nothing was changed")))?;
    if let Some(warning) = &warning {
        output::warning(warning);
    }
    let setting = AccessSetting { name: key.to_owned(), value };
    let send = async |member: &http::Located| {
        if !ClusterVersion(member.status.cluster_version).has(Feature::OnePolicy) {
            return Err(Failure::refused(format!(
                "below cluster version 10, each node has its own {key}, so nothing was changed. Set it in each node's file and \
                 restart one at a time, or finish the upgrade (`raft-namesrv docs upgrade`)"
            )));
        }
        if !guard.permits(AccessChange::Setting(setting.clone()), &member.http, target).await? {
            return Ok(None);
        }
        http::api_at(&member.http, &routes::SET_ACCESS.request(&setting), target.timeout()).await.map(Some)
    };
    http::at_a_member(target, send).await?.map_or(Ok(()), |set| print_set(key, &set.value, target))
}

/// Sets a key that only a Java nameserver, or a newer release, can apply.
async fn set_unknown(key: &str, value: &str, target: &Target) -> Result<(), Failure> {
    let now = update_at_first(&Pairs::from([(key.into(), value.into())]), target).await?;
    let why = match now.get(key) {
        Some(held) if held.eq_ignore_ascii_case(value) => return print_set(key, held, target),
        _ if crate::config::settings().any(|setting| setting.key == key) => format!(
            "{key} is a per-node setting: set it in each node's file and restart the nodes one at a time; nothing was changed"
        ),
        Some(held) => format!("{key} is {held}: the nameserver did not accept '{value}'"),
        None => return Err(Failure::not_found(format!("no setting is named {key}; nothing was changed"))),
    };
    Err(Failure::refused(why))
}

async fn update_at_first(values: &Pairs, target: &Target) -> Result<Pairs, Failure> {
    target
        .first(async |address| update(&mut Client::connect(address, target.timeout()).await?, values).await)
        .await
}

/// Returns all settings after the change. A nameserver reports success even for a key that it ignores.
async fn update(client: &mut Client, values: &Pairs) -> Result<Pairs, Failure> {
    let command = client.request(request::UPDATE_NAMESRV_CONFIG);
    client.write(command.with_body(properties_text(values).into_bytes())).await?;
    // On the same connection, because only that node is sure to have applied the change.
    Ok(client.settings().await.map_err(Failure::after_change)?.into_iter().collect())
}

fn check_in_effect(wanted: &Pairs, now: &Pairs) -> Result<(), Failure> {
    let differing = wanted.iter().filter(|(key, value)| now.get(*key) != Some(value));
    let problems = differing.map(|(key, value)| match now.get(key) {
        Some(held) => {
            format!("{key} is {held}: the nameserver ignored '{value}', or another change followed")
        }
        None => format!("the nameserver has no setting {key}; upgrade it, or leave the setting out"),
    });
    let problems = problems.collect::<Vec<_>>().join("\n");
    if problems.is_empty() { Ok(()) } else { Err(Failure::refused(problems)) }
}

fn print_set(key: &str, value: &str, target: &Target) -> Result<(), Failure> {
    match target.format() {
        Format::Json => Ok(output::json(&BTreeMap::from([(key, value)]))?),
        Format::Text => Ok(output::line(&format!("{key}={value}"))?),
    }
}

async fn export(file: &Path, stale: bool, target: &Target) -> Result<(), Failure> {
    super::arguments::check_output(file, None)?;
    let mode = if stale { ReadMode::Local } else { ReadMode::Linearizable };
    let read =
        async |address: &str| Client::connect(address, target.timeout()).await?.settings_in(mode).await;
    let mut all: Pairs = target.first(read).await?.into_iter().collect();
    all.retain(|key, _| Settings::kind(key) != SettingKind::Unknown);
    let text = properties_text(&all);
    let to_stdout = file.as_os_str() == "-";
    if !to_stdout {
        export::write(file, &text)?;
    }
    match target.format() {
        Format::Json => output::json(&all)?,
        Format::Text if to_stdout => output::text(text.trim_end())?,
        Format::Text => {}
    }
    Ok(())
}

async fn import(file: &Path, target: &Target) -> Result<(), Failure> {
    let refused = |why: String| Failure::refused(format!("{why}; nothing was imported"));
    let (wanted, warnings) = read_replicated(file).map_err(refused)?;
    if wanted.is_empty() {
        return Err(refused(format!("{} contains no settings", file.display())));
    }
    for warning in &warnings {
        output::warning(warning);
    }
    let target = &one_cluster::check(target).await?;
    let send = async |address: &str| {
        let mut client = Client::connect(address, target.timeout()).await?;
        let now: Pairs = client.settings_in(ReadMode::Linearizable).await?.into_iter().collect();
        // The nameserver would apply the other keys.
        let unknown: Vec<_> = wanted.keys().filter(|key| !now.contains_key(*key)).cloned().collect();
        if !unknown.is_empty() {
            let keys = unknown.join(", ");
            return Err(refused(format!("{address} has no setting {keys}: upgrade it, or leave that out")));
        }
        // One blacklisted key or control character makes a node reject the whole request, even if the value
        // is unchanged.
        let mut sent = wanted.clone();
        let listed = now.get("configBlackList").map_or("", String::as_str);
        sent.retain(|key, value| {
            let is_refused =
                listed.split(';').any(|listed| listed == key) || value.contains(char::is_control);
            now.get(key) != Some(value) || !is_refused
        });
        Ok((update(&mut client, &sent).await?, now))
    };
    let (after, before) = target.first(send).await?;
    check_in_effect(&wanted, &after)?;
    let changed = wanted.iter().filter(|(key, value)| before.get(*key) != Some(value));
    let changed: Vec<_> = changed
        .map(|(key, to)| Changed { key: key.clone(), from: before.get(key).cloned(), to: to.clone() })
        .collect();
    super::changes::note(!changed.is_empty());
    if target.format() == Format::Json {
        return Ok(output::json(&json!({ "set": wanted.len(), "changed": changed }))?);
    }
    for Changed { key, from, to } in &changed {
        output::line(&format!("{key}={to} (was {})", from.as_deref().unwrap_or("not set")))?;
    }
    Ok(output::line(&format!("{} settings imported", wanted.len()))?)
}

/// A setting that an import has changed.
#[derive(serde::Serialize)]
struct Changed {
    key: String,
    from: Option<String>,
    to: String,
}

fn properties_text(settings: &Pairs) -> String {
    properties::write_ascii(settings.iter().map(|(key, value)| (key.as_str(), value.as_str())))
}
