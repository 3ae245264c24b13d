//! `views`: manages address views, which map broker addresses for the clients in given networks.

use super::operate::{self, Mode};
use super::target::{self, Target};
use super::{Failure, http, output, output::Format};
use crate::api::{Freshness, NamedView, routes};
use crate::limits::OPERATION_BODY_BYTES_MAX;
use crate::namesrv::operations::{Operation, Verb, ViewSpec};
use crate::util::text;
use clap::Subcommand;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use storage::command::Name;

/// Maximum size of a `--map-file`. It leaves room for comments and UTF-16.
const FILE_BYTES_MAX: u64 = 16 * OPERATION_BODY_BYTES_MAX as u64;

/// Flags of `views`.
#[derive(Debug, clap::Args)]
#[command(mut_args = target::also_after_subcommand)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<Action>,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
enum Action {
    #[command(hide = true)]
    List,
    /// Add a view, or replace all of its networks and mappings
    Set(SetArgs),
    /// Delete a view, so that its clients get the registered addresses again
    Delete {
        /// View name
        name: String,
        #[command(flatten)]
        mode: Mode,
    },
}

#[derive(Debug, clap::Args)]
struct SetArgs {
    /// View name
    name: String,
    /// Client networks or addresses, such as 10.0.0.0/8; the view with the most specific network applies
    #[arg(long, required = true, value_name = "NET[,NET...]")]
    clients: Vec<String>,
    /// Report the broker address FROM as TO: both HOST:PORT, or both HOST to keep the port. FROM can also be
    /// master@NAME, for a balancer that follows that broker name's master; repeatable
    #[arg(long, value_name = "FROM=TO")]
    map: Vec<Mapping>,
    /// File with one FROM=TO per line, and # comments
    #[arg(long, value_name = "FILE")]
    map_file: Option<PathBuf>,
    #[command(flatten)]
    mode: Mode,
}

/// Lists or changes the views.
///
/// # Errors
/// Fails if no node responds, or the view is invalid.
pub(crate) async fn run(args: &Args) -> Result<(), Failure> {
    match &args.action {
        None | Some(Action::List) => list(&args.target).await,
        Some(Action::Set(set)) => {
            let operation =
                Operation { view: Some(set.view()?), ..Operation::new(Verb::SetView, Some(&set.name)) };
            operate::run(operation, set.mode, &args.target).await
        }
        Some(Action::Delete { name, mode }) => {
            operate::run(Operation::new(Verb::DeleteView, Some(name)), *mode, &args.target).await
        }
    }
}

async fn list(target: &Target) -> Result<(), Failure> {
    let views = http::table(target, &routes::VIEWS.request(&Freshness::default())).await?;
    match target.format() {
        Format::Json => output::json(&views)?,
        Format::Text if views.is_empty() => {
            output::line("no views: all clients get the registered addresses")?
        }
        Format::Text => {
            output::table(["VIEW", "CLIENTS", "FROM", "TO"], views.iter().flat_map(rows).collect())?
        }
    }
    Ok(())
}

/// Lists a view's networks and its mappings side by side, one per row.
fn rows(NamedView { name, view }: &NamedView) -> Vec<[String; 4]> {
    let mut mappings = view.addresses.iter().map(|(from, to)| (from.to_string(), to.to_string()));
    let row = |number| {
        let (from, to) = mappings.next().unwrap_or_default();
        [name.to_string(), view.clients.get(number).cloned().unwrap_or_default(), from, to]
    };
    (0..view.clients.len().max(view.addresses.len())).map(row).collect()
}

impl SetArgs {
    fn view(&self) -> Result<ViewSpec, Failure> {
        let mut addresses = BTreeMap::new();
        for mapping in &self.map {
            mapping.add_to(&mut addresses).map_err(Failure::arguments)?;
        }
        if let Some(path) = &self.map_file {
            read_mappings(path, &mut addresses).map_err(Failure::refused)?;
        }
        let view =
            ViewSpec { clients: self.clients.iter().flat_map(|list| text::list(list)).collect(), addresses };
        view.validate().map_err(Failure::refused)?;
        Ok(view)
    }
}

fn read_mappings(path: &Path, addresses: &mut BTreeMap<Name, Name>) -> Result<(), String> {
    let mut is_empty = true;
    for line in text::read(path, FILE_BYTES_MAX)? {
        // No address contains a `#`. A comment may be in any encoding.
        let mapping = line.check(text::trim(line.text.split(['#', '＃']).next().unwrap_or_default()))?;
        if !mapping.is_empty() {
            let added = mapping.parse().and_then(|mapping: Mapping| mapping.add_to(addresses));
            added.map_err(|why| format!("{}: {why}", line.place()))?;
            is_empty = false;
        }
    }
    if is_empty {
        return Err(format!("{} has no mappings; for a view without any, omit --map-file", path.display()));
    }
    Ok(())
}

/// One `FROM=TO`.
#[derive(Debug, Clone)]
struct Mapping {
    from: Name,
    to: Name,
}

impl FromStr for Mapping {
    type Err = String;

    fn from_str(mapping: &str) -> Result<Self, String> {
        let mapping = text::ascii_punctuation(mapping);
        match mapping.split('=').map(text::trim).collect::<Vec<_>>()[..] {
            [from, to] if !from.is_empty() && !to.is_empty() => Ok(Self { from: from.into(), to: to.into() }),
            _ => Err("expected one FROM=TO, such as 10.0.0.5:10911=203.0.113.5:30911".to_owned()),
        }
    }
}

impl Mapping {
    fn add_to(&self, addresses: &mut BTreeMap<Name, Name>) -> Result<(), String> {
        match addresses.insert(self.from.clone(), self.to.clone()) {
            Some(other) if other != self.to => {
                Err(format!("{} is mapped to both {other} and {}; remove one of them", self.from, self.to))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(content: &[u8]) -> Result<Vec<String>, String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), content).unwrap();
        let mut addresses = BTreeMap::new();
        read_mappings(file.path(), &mut addresses)?;
        Ok(addresses.iter().map(|(from, to)| format!("{from}>{to}")).collect())
    }

    #[test]
    fn map_file_accepts_a_bom_crlf_comments_and_repeated_lines() {
        let file = b"\xef\xbb\xbfa:1=b:2\r\n\r\n# \xd6\xd0\xce\xc4\r\n c = d # the host\r\na:1=b:2";
        assert_eq!(read(file).unwrap(), ["a:1>b:2", "c>d"]);
    }

    #[test]
    fn map_file_errors_name_the_line() {
        for (file, why) in [
            ("a=b\n\na=c\n", ":3: a is mapped to both b and c"),
            ("a=b\nc\n", ":2: expected one FROM=TO"),
            ("# a=b\n", "has no mappings"),
            ("a=\n", ":1: expected one FROM=TO"),
            ("a=b,c=d\n", ":1: expected one FROM=TO"),
        ] {
            let error = read(file.as_bytes()).unwrap_err();
            assert!(error.contains(why), "{file}: {error}");
        }
    }
}
