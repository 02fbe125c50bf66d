//! Stores a worker's report that it cannot decrypt, encrypt, fetch or offload a value with its SDK's codec. Operators
//! can then see why the execution makes no progress. The next claim removes the report.
//!
//! The same field has a second use. If a child execution without steps waits for a bug in its code to be fixed, the
//! report describes that bug, after the prefix `BUG_PREFIX`.
//!
//! The report is an extension (optional field) of the execution. A record from before format 6 has it in place of the
//! progress message, after the prefix `WAITS`.

use super::{Execution, Extension, Tag};
use crate::envelope::WAITS;
use crate::error::EngineError;

/// The error that a worker's codec reported. The execution keeps it until the next claim.
#[derive(bincode::Encode, bincode::Decode)]
struct CodecFault(String);

impl Extension for CodecFault {
    const TAG: u16 = Tag::CodecFault as u16;
}

impl Execution {
    /// Returns the report of the last lease's worker. An unreadable one counts as none, because it is only displayed.
    pub(crate) fn codec_fault(&self) -> Option<String> {
        let tagged = self.extension().ok().flatten().map(|CodecFault(report)| report);
        tagged.or_else(|| self.progress.message.as_deref()?.strip_prefix(WAITS).map(str::to_owned))
    }

    /// Replaces the report. An empty one only removes it.
    pub(crate) fn set_codec_fault(&mut self, report: &str) -> Result<(), EngineError> {
        self.clear_codec_fault();
        if report.is_empty() { Ok(()) } else { self.set_extension(&CodecFault(report.to_owned())) }
    }

    /// Removes the report, also from the progress message, where an old record has it.
    pub(crate) fn clear_codec_fault(&mut self) {
        self.remove_extension::<CodecFault>();
        self.progress.message.take_if(|message| message.starts_with(WAITS));
    }
}
