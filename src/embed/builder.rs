//! Collects the settings for an embedded node.

use super::threads::Resources;
use super::{Error, Node};
use crate::client::ClientCredentials;
use crate::config::{
    Config, NODE_ID_KEY, POD_NAME_KEY, PropertiesFile, parse_listen, parse_replicated, settings,
};
use crate::node::backup_file;
use crate::node::data_directory::{LockedDirectory, plan_cluster};
use crate::run::Launch;
use raft::Member;
use raft::util::on_thread;
use std::fmt::{self, Display};
use std::path::{Path, PathBuf};
use storage::marker::MARKER_FILE;
use storage::settings::{SettingKind, Settings};
use tokio::runtime::Handle;

/// Settings for a node that has not started yet. [`Node::builder`] returns one.
///
/// The defaults are those of `raft-namesrv serve`, but no environment variable is read. Invalid values are
/// reported by [`NodeBuilder::start`].
///
/// ```no_run
/// # async fn example() -> Result<(), raft_namesrv::Error> {
/// let node = raft_namesrv::Node::builder(1, "/var/lib/raft-namesrv")
///     .members([(1, "a.example:9976"), (2, "b.example:9976"), (3, "c.example:9976")])
///     .set("peerSecretFile", "/etc/raft-namesrv/peer-secret")
///     .start()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
#[must_use]
pub struct NodeBuilder {
    id: u64,
    data: PathBuf,
    listen: Option<String>,
    config_file: Option<PathBuf>,
    settings: Vec<(String, String)>,
    client: ClientCredentials,
}

impl Node {
    /// Returns a builder for node `id` (1 or higher), which stores its data in the directory `data`.
    pub fn builder(id: u64, data: impl Into<PathBuf>) -> NodeBuilder {
        let client = ClientCredentials::default();
        NodeBuilder { id, data: data.into(), listen: None, config_file: None, settings: Vec::new(), client }
    }
}

/// The keys that [`NodeBuilder::listen`] sets.
const LISTEN_KEYS: [&str; 2] = ["bindAddress", "listenPort"];
/// The keys that [`Node::builder`] sets.
const BUILDER_KEYS: [&str; 2] = [NODE_ID_KEY, "dataDirectory"];

impl NodeBuilder {
    /// The id given to [`Node::builder`].
    #[must_use]
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Sets `host:port` for brokers and clients, by default `0.0.0.0:9876`. Port 0 picks free ports for all
    /// three listeners.
    pub fn listen(mut self, address: impl Display) -> Self {
        self.settings.retain(|(key, _)| !LISTEN_KEYS.contains(&key.as_str()));
        Self { listen: Some(address.to_string()), ..self }
    }

    /// Sets `host:port` for the other nodes, by default the port of [`NodeBuilder::listen`] + 100.
    pub fn peer_listen(self, address: impl Display) -> Self {
        self.set("peerListen", address)
    }

    /// Sets `host:port` for probes, metrics and the HTTP API, by default that port + 200 on loopback.
    pub fn http_listen(self, address: impl Display) -> Self {
        self.set("httpListen", address)
    }

    /// Sets the ids and peer addresses of a new cluster. They must be identical on every node. By default,
    /// the node forms a single-node cluster. With a peer secret, a peer certificate or an id other than 1, a single node
    /// must list itself.
    pub fn members(self, members: impl IntoIterator<Item = (u64, impl Display)>) -> Self {
        let members: Vec<_> = members.into_iter().map(|(id, address)| format!("{id}={address}")).collect();
        self.set("members", members.join(","))
    }

    /// Keeps a new node from becoming ready until every broker registered with these nameservers has
    /// registered with it too.
    pub fn adopt_from(self, nameservers: impl IntoIterator<Item = impl Display>) -> Self {
        let addresses: Vec<_> = nameservers.into_iter().map(|address| address.to_string()).collect();
        self.set("adoptFrom", addresses.join(";"))
    }

    /// Runs the node as a StatefulSet pod. The name determines the id, and the id given to [`Node::builder`]
    /// is ignored. A pod that lost its data joins under a new id; this requires a token in
    /// [`NodeBuilder::client_credentials`].
    pub fn pod_name(self, name: impl Display) -> Self {
        self.set(POD_NAME_KEY, name)
    }

    /// Sets the credentials for the requests that [`NodeBuilder::adopt_from`], [`NodeBuilder::pod_name`] and the setting
    /// `replaceLostData` cause the node to send. With the last two, a node that finds the leader only after its start
    /// ends with [`Error::Failed`]; start it again.
    pub fn client_credentials(self, client: ClientCredentials) -> Self {
        Self { client, ..self }
    }

    /// Reads settings from a properties file. The other methods override it.
    pub fn config_file(self, path: impl Into<PathBuf>) -> Self {
        Self { config_file: Some(path.into()), ..self }
    }

    /// Sets any key listed by `raft-namesrv docs settings`. A cluster setting applies to a new cluster, and whenever it
    /// differs from the value that this node was last given.
    pub fn set(mut self, key: &str, value: impl Display) -> Self {
        self.settings.push((key.to_owned(), value.to_string()));
        self
    }

    /// Binds the ports, opens the data directory and starts the node on threads of its own, with as many workers
    /// as the current tokio runtime has. Does not wait until it is [ready](Node::ready).
    ///
    /// # Errors
    /// [`Error::Invalid`], [`Error::Listen`] or [`Error::Failed`].
    pub async fn start(self) -> Result<Node, Error> {
        let workers = Handle::current().metrics().num_workers();
        Node::spawn(self.prepare().await?, Resources { workers, ..Resources::default() }).await
    }

    /// Writes a new cluster with the contents of a backup into the data directory, which must be empty or missing.
    /// This node is its only member. [`NodeBuilder::members`] only gives its address, which is otherwise the one that it
    /// listens on. Start it, and [add](Node::add_member)
    /// the others, which may keep their ids. Do not restore them too: each would be a cluster of its own.
    ///
    /// The backup may come from [`Node::backup`] or from the command `backup`. Stop the old cluster first: the node
    /// does not start if that cluster's leader calls it. Call this only when an operator asks for it, and not because the
    /// directory is missing.
    ///
    /// # Errors
    /// [`Error::Invalid`]: the settings or the backup are invalid, or the directory is not empty.
    /// [`Error::Failed`]: the disk has failed.
    pub async fn restore(self, backup: impl AsRef<Path>) -> Result<Self, Error> {
        let (config, file) = (self.config().map_err(Error::Invalid)?, backup.as_ref().to_owned());
        let id = config.node.node_id;
        let listed = config.node.members.iter().find(|member| member.id == id).cloned();
        let member = listed.unwrap_or_else(|| Member { id, address: config.peer_listen.to_string() });
        let restored = on_thread(move || {
            // The advice for a directory that is not empty would lead a restarted program back to the old backup.
            if config.node.data.join(MARKER_FILE).metadata().is_ok() {
                return Err(Error::Invalid(format!(
                    "data directory {} is not empty: it holds a node, so nothing was restored; to start that node, \
                     remove the call to `restore`",
                    config.node.data.display()
                )));
            }
            let read = backup_file::read(&file);
            let (head, mut table) =
                read.map_err(|error| Error::Invalid(format!("cannot use {}: {error}", file.display())))?;
            table.forget_given_settings();
            let cluster = plan_cluster(head.cluster_id, table, member, None).map_err(Error::Invalid)?;
            Ok::<_, Error>(LockedDirectory::empty(&config.node.data)?.begin_cluster(cluster)?)
        });
        restored.await.map_err(|error| Error::Failed(error.to_string()))?.map(|_| self)
    }

    /// The same settings for another node.
    pub(super) fn for_node(&self, id: u64, data: PathBuf) -> Self {
        Self { id, data, listen: None, ..self.clone() }
    }

    pub(super) async fn prepare(&self) -> Result<Launch, Error> {
        let mut config = self.config().map_err(Error::Invalid)?;
        let identity = super::nameservers::identity(&self.client)?;
        let checked = Launch::check(&mut config, identity);
        // An unrecognized setting is often the cause, so include the warnings.
        let mut launch =
            checked.map_err(|why| Error::Invalid([config.warnings, vec![why]].concat().join("\n")))?;
        launch.choose_id().await;
        Ok(launch)
    }

    pub(super) fn config(&self) -> Result<Config, String> {
        let mut file = self.config_file.as_deref().map(PropertiesFile::read).transpose()?.unwrap_or_default();
        for (key, value) in &self.settings {
            // In a file, these mistakes only cause warnings, because Java accepts such a file.
            if Settings::kind(key) != SettingKind::Unknown {
                parse_replicated(key, value)?;
            } else if settings().all(|setting| setting.key != key) {
                return Err(format!("no setting is named {key}"));
            }
            file.put(key, value, "builder".to_owned());
        }
        file.take_tls_file()?;
        if !file.has(POD_NAME_KEY) {
            file.put(NODE_ID_KEY, &self.id.to_string(), "builder".to_owned());
        }
        file.data = Some(self.data.clone());
        file.listen = self.listen.as_deref().map(parse_listen).transpose()?;
        let config = Config::new(file)?;
        self.check_not_overridden(&config, LISTEN_KEYS, "listen")?;
        self.check_not_overridden(&config, BUILDER_KEYS, "Node::builder")?;
        Ok(config)
    }

    /// Refuses a value of [`NodeBuilder::set`] that `method` has made ineffective.
    fn check_not_overridden(&self, config: &Config, keys: [&str; 2], method: &str) -> Result<(), String> {
        for setting in settings().filter(|setting| keys.contains(&setting.key)) {
            let Some((key, value)) = self.settings.iter().rfind(|(key, _)| key == setting.key) else {
                continue;
            };
            let mut wanted = config.clone();
            setting.set(&mut wanted, value)?;
            if setting.get(&wanted) != setting.get(config) {
                return Err(format!(
                    "{key}={value} contradicts the argument of `{method}`; remove the setting"
                ));
            }
        }
        Ok(())
    }
}

/// Omits the settings, which may contain secrets.
impl fmt::Debug for NodeBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeBuilder").field("id", &self.id).field("data", &self.data).finish_non_exhaustive()
    }
}
