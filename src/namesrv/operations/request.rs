//! An operator's command on the wire: request code [`OPERATE`].
//!
//! The verb and its subject are header fields, so that the audit log shows them.

use super::view_spec::ViewSpec;
use crate::limits::OPERATION_BODY_BYTES_MAX;
use crate::remoting::wire::RemotingCommand;
use crate::remoting::wire::codes::request::OPERATE;
use storage::command::Name;
use storage::limits::TOPIC_BYTES_MAX;

const DRY_RUN: &str = "dry-run";

/// Whether the request only asks for the effect of an operation.
pub(crate) fn is_dry_run(command: &RemotingCommand) -> bool {
    command.code == OPERATE && command.field("mode") == Some(DRY_RUN)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verb {
    /// The subject is a broker name.
    Drain,
    Undrain,
    /// The subject is a broker name or a broker's `ip:port`.
    Evict,
    /// The same subject as for `Evict`, or none for all held brokers.
    Release,
    /// The subject is a topic.
    DeleteTopic,
    /// The subject is the name of a view.
    SetView,
    DeleteView,
}

impl Verb {
    const ALL: [Self; 7] = [
        Self::Drain,
        Self::Undrain,
        Self::Evict,
        Self::Release,
        Self::DeleteTopic,
        Self::SetView,
        Self::DeleteView,
    ];

    fn as_str(self) -> &'static str {
        match self {
            Self::Drain => "drain",
            Self::Undrain => "undrain",
            Self::Evict => "evict",
            Self::Release => "release",
            Self::DeleteTopic => "delete-topic",
            Self::SetView => "set-view",
            Self::DeleteView => "delete-view",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Operation {
    pub(crate) verb: Verb,
    pub(crate) subject: Option<Name>,
    /// Reports the effect without changing anything.
    pub(crate) dry_run: bool,
    /// For `Drain`: accepts a name that is not registered.
    pub(crate) force: bool,
    /// For `Drain`.
    pub(crate) reason: Option<Name>,
    /// For `DeleteTopic`: restricts the deletion to this cluster.
    pub(crate) cluster: Option<Name>,
    /// For `SetView`.
    pub(crate) view: Option<ViewSpec>,
}

impl Operation {
    pub(crate) fn new(verb: Verb, subject: Option<&str>) -> Self {
        Self {
            verb,
            subject: subject.map(Name::from),
            dry_run: false,
            force: false,
            reason: None,
            cluster: None,
            view: None,
        }
    }

    /// Adds the operation to an empty request.
    pub(crate) fn write(&self, mut command: RemotingCommand) -> RemotingCommand {
        let fields = [
            ("operation", Some(self.verb.as_str())),
            ("subject", self.subject.as_deref()),
            ("mode", self.dry_run.then_some(DRY_RUN)),
            ("force", self.force.then_some("true")),
            ("reason", self.reason.as_deref()),
            ("clusterName", self.cluster.as_deref()),
        ];
        for (key, value) in fields.into_iter().filter_map(|(key, value)| Some((key, value?))) {
            command = command.with(key, value);
        }
        if let Some(view) = &self.view {
            // Strings and maps of strings always serialize.
            command.body = serde_json::to_vec(view).unwrap_or_default().into();
        }
        command
    }

    pub(crate) fn parse(command: &RemotingCommand) -> Result<Self, String> {
        let verb = Verb::ALL.into_iter().find(|verb| Some(verb.as_str()) == command.field("operation"));
        let verb = verb.ok_or("this node does not support the operation; upgrade it")?;
        let name = |key: &str| match command.field(key) {
            Some(text) if text.len() > TOPIC_BYTES_MAX => {
                Err(format!("{key} exceeds {TOPIC_BYTES_MAX} bytes"))
            }
            text => Ok(text.map(Name::from)),
        };
        // A misspelled mode must not execute what was meant as a dry run.
        if command.field("mode").is_some_and(|mode| mode != DRY_RUN) {
            return Err(format!("invalid mode; omit it or use {DRY_RUN}"));
        }
        if command.body.len() > OPERATION_BODY_BYTES_MAX {
            return Err(format!(
                "the view exceeds {OPERATION_BODY_BYTES_MAX} bytes; map hosts instead of ports"
            ));
        }
        let view = (verb == Verb::SetView).then(|| serde_json::from_slice(&command.body));
        Ok(Self {
            verb,
            subject: name("subject")?,
            dry_run: is_dry_run(command),
            force: command.field("force") == Some("true"),
            reason: name("reason")?,
            cluster: name("clusterName")?,
            view: view.transpose().map_err(|error| format!("invalid view: {error}"))?,
        })
    }
}
