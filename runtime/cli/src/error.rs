//! The errors of subcommands.

use crate::output;
use crate::refusal::{ClientError, Refusal};
use leasehold_client::StatusCode;
use leasehold_core::error::{EngineError, ValidationKind};
use serde_json::{Value, json};
use thiserror::Error;

/// Why a subcommand did not do what it was asked.
#[derive(Debug, Error)]
pub enum CliError {
    /// The server refused it, or cannot be reached.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// It was refused before it was sent, by the server's own rules.
    #[error("{0}")]
    Refused(Box<EngineError>),
    /// A file could not be read.
    #[error("{path} cannot be read: {source}")]
    Unreadable {
        /// The file.
        path: String,
        /// The error of the read.
        source: std::io::Error,
    },
    /// The execution that was waited for ended otherwise than well.
    #[error("{execution_id} ended as {public_state}")]
    EndedOtherwise {
        /// The execution.
        execution_id: String,
        /// The terminal state.
        public_state: String,
    },
    /// The wait for an end was given up. The work itself goes on.
    #[error("stopped waiting, so the outcome is unknown: {cause}; wait again with `leasehold {command}`")]
    EndUnknown {
        /// The last error.
        cause: ClientError,
        /// The command that resumes the wait.
        command: String,
    },
    /// Any other failure, with its cause and remedy.
    #[error("{0}")]
    Failed(String),
}

/// Refuses an argument as the server would.
pub(crate) fn invalid(argument: &str, cause: impl std::fmt::Display) -> CliError {
    EngineError::invalid_input(format!("{argument}: {cause}")).into()
}

impl From<EngineError> for CliError {
    fn from(error: EngineError) -> Self {
        // A refusal of access has its code as the context. The typed client has kept nothing else of the envelope.
        if let EngineError::Contextual { source, context } = &error
            && let EngineError::Validation { kind, detail, .. } = &**source
            && !context.contains(' ')
        {
            let is_unknown = matches!(kind, ValidationKind::Unauthorized | ValidationKind::TokenExpired);
            let status = if is_unknown { StatusCode::UNAUTHORIZED } else { StatusCode::FORBIDDEN };
            let envelope = json!({"error": context, "code": context, "message": detail});
            return ClientError::Refused(Box::new(Refusal { status, envelope })).into();
        }
        Self::Refused(Box::new(error))
    }
}

impl CliError {
    /// Returns the server's refusal, if it is one.
    pub(crate) fn refusal(&self) -> Option<&Refusal> {
        if let Self::Client(error) = self { error.refusal() } else { None }
    }

    /// Returns true if the caller's key may not make the call.
    pub(crate) fn is_forbidden(&self) -> bool {
        self.refusal().is_some_and(|refusal| refusal.status == StatusCode::FORBIDDEN)
    }

    /// Words the refusal of an API key for people. The usual remedy would send them to the server's own token.
    pub(crate) fn about_token(self, token: Option<&str>) -> Self {
        let is_unknown = match &self {
            Self::Refused(error) => error.code() == "unauthorized",
            other => other.refusal().is_some_and(|refusal| refusal.status == StatusCode::UNAUTHORIZED),
        };
        if !(is_unknown && token.is_some_and(|token| token.trim().starts_with("lh_"))) {
            return self;
        }
        let text =
            "unauthorized: the API key is wrong, revoked or expired; ask an admin to check `leasehold api-key list`";
        Self::Failed(text.to_owned())
    }

    /// Shows it as the error of one among many ids.
    pub(crate) fn show_about(&self, id: &str, json: bool) {
        let mut envelope = self.envelope();
        envelope["id"] = id.into();
        output::note(&if json { envelope.to_string() } else { output::printable(&format!("error: {id}: {self}")) });
    }

    /// The envelope programs read.
    fn envelope(&self) -> Value {
        match self {
            Self::Client(ClientError::Refused(refusal)) if refusal.envelope.is_object() => refusal.envelope.clone(),
            Self::Refused(error) => {
                let message = error.to_string();
                // As the server puts it, so that it is the same wherever it was refused.
                let name = match &**error {
                    EngineError::Validation { kind, detail, .. } => format!("{}: {detail}", kind.code()),
                    _ => message.clone(),
                };
                let mut envelope = json!({"error": name, "code": error.code(), "message": message});
                if let Some((cause, field)) = error.refusal_cause().zip(error.refused_field()) {
                    envelope["fault"] = json!({"cause": cause.as_str(), "field": field});
                }
                envelope
            }
            other => json!({"error": other.to_string()}),
        }
    }

    pub(crate) const fn exit_code(&self) -> u8 {
        if matches!(self, Self::EndUnknown { .. }) { 3 } else { 1 }
    }

    /// Shows it on the standard error output.
    pub fn show(&self, json: bool) {
        if json {
            output::note(&self.envelope().to_string());
        } else {
            output::note(&format!("error: {}", output::printable(&self.to_string())));
        }
    }
}
