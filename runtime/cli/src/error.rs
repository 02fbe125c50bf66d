//! Defines the errors of CLI commands, and prints them as text or as JSON.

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
    /// The execution that the command waited for has ended without completing.
    #[error("{execution_id} ended as {public_state}")]
    EndedOtherwise {
        /// The execution.
        execution_id: String,
        /// The terminal state.
        public_state: String,
    },
    /// The command stopped waiting for an outcome. The work itself continues.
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
        // The HTTP client reports a denied call as a validation error whose context is the denial's code, a single
        // word. It keeps nothing else of the response, so rebuild the status and the JSON body here.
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

    /// Returns true if a response leaves it open whether the request took effect.
    pub(crate) fn may_have_taken_effect(&self) -> bool {
        match self {
            Self::Client(ClientError::Refused(refusal)) => match refusal.code() {
                "timeout" | "outcome_unknown" => true,
                // A proxy has answered.
                "" => refusal.status.is_server_error(),
                _ => false,
            },
            Self::Refused(error) => matches!(error.code(), "timeout" | "outcome_unknown"),
            // The texts of a late response and of a broken connection say so themselves.
            _ => false,
        }
    }

    /// Rewords the error for a rejected API key, whose secret begins with `lh_`. The usual message would tell the user
    /// to pass the server's root token.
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

    /// Prints the error for one id of a command that handles many.
    pub(crate) fn show_about(&self, id: &str, json: bool) {
        let mut envelope = self.envelope();
        envelope["id"] = id.into();
        output::note(&if json { envelope.to_string() } else { output::printable(&format!("error: {id}: {self}")) });
    }

    /// Returns the JSON object that `--json` prints for this error.
    fn envelope(&self) -> Value {
        match self {
            Self::Client(ClientError::Refused(refusal)) if refusal.envelope.is_object() => refusal.envelope.clone(),
            Self::Refused(error) => {
                let message = error.to_string();
                // Use the server's format, so that the output is the same whether the CLI or the server refused the
                // call.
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

    /// Returns 3 if the command stopped waiting with an unknown outcome, and otherwise 1.
    pub(crate) const fn exit_code(&self) -> u8 {
        if matches!(self, Self::EndUnknown { .. }) { 3 } else { 1 }
    }

    /// Prints the error to stderr.
    pub fn show(&self, json: bool) {
        if json {
            output::note(&self.envelope().to_string());
        } else {
            output::note(&format!("error: {}", output::printable(&self.to_string())));
        }
    }
}
