//! Decides whether a replay is safe, and what to do instead. The replay and `explain` both use this, so `explain` never
//! suggests a replay that would be refused.
//!
//! A *plain* replay keeps the results of the finished steps, and runs only the failed and undone ones again. A replay
//! `from` a journal entry also runs all steps from that entry on again. If a replay *resumes* a child, that child keeps
//! its own finished steps too, so its journal is also checked.
//!
//! A *hazard* is a reason why a replay could build on reversed work. It is a clause that follows "the replay". For
//! example, a workflow runs `reserve` and `confirm`, and then fails, so an undo cancels the reservation. A plain replay
//! would reserve again but skip `confirm`. Its hazard is that it "repeats the undone steps" but "skips the later
//! steps", and the remedy is to replay from `reserve`.

use super::{NAMED_MAX, ReplayFrom, Resumed, Review, Undo, further_undos, listed};
use crate::error::{EngineError, ValidationKind};
use crate::ids::ExecutionId;
use crate::text::quoted;
use std::collections::BTreeSet;

impl Review {
    /// Returns the warnings of a replay that runs all steps `from` an entry on again.
    ///
    /// # Errors
    ///
    /// `unsafe_replay` if the replay has a hazard, unless it is forced.
    pub fn check_replay(&self, id: ExecutionId, from: Option<u64>, force: bool) -> Result<Vec<String>, EngineError> {
        let hazards = self.hazards(from);
        if !force && !hazards.is_empty() {
            let detail = format!("it {}; {}", hazards.join(", and "), self.remedy(id));
            return Err(EngineError::validation(ValidationKind::UnsafeReplay, detail));
        }

        // Warn of the failed undos in this journal and in those of the resumed children, unless it has completed.
        let children = self.all_resumed(from).into_iter().filter_map(|(_, child)| child.review.as_ref());
        let undos = self.failed_undos(from).chain(children.flat_map(|review| review.failed_undos(None)));
        let mut undos = undos.filter(|_| !self.is_completed).map(|(_, text)| text);

        let mut warnings: Vec<_> = hazards.iter().map(|clause| format!("this replay {clause}")).collect();
        warnings.extend(undos.by_ref().take(NAMED_MAX));
        warnings.extend(further_undos(undos.count()));
        Ok(warnings)
    }

    /// Returns the first hazards of a replay `from` an entry.
    pub(in crate::explain) fn hazards(&self, from: Option<u64>) -> Vec<String> {
        let children =
            self.unsafe_children(from).map(|(name, _, clause)| format!("resumes the child {name:?}, which {clause}"));
        let unchecked = self.unchecked(from).map(|text| format!("cannot be verified, because {text}"));
        // If this execution is a child, its parent or a further ancestor may have reversed work on which it depends.
        let ancestor = self.ancestor.iter().map(|(_, clause)| clause.clone());
        self.own_hazards(from).into_iter().chain(ancestor).chain(unchecked).chain(children).take(NAMED_MAX).collect()
    }

    /// Returns the hazards in this journal alone.
    fn own_hazards(&self, from: Option<u64>) -> Vec<String> {
        // A completed execution has no hazard here. A plain replay of it starts over and keeps no step. If it is
        // checked as a child, its parent's replay does not run it again, but only uses its result.
        if self.is_completed && from.is_none() {
            return Vec::new();
        }

        // An undo that has failed may only have lost its response, so nobody knows whether its step still stands.
        let failed_undo = self.failed_undo().map(|(seq, undo)| {
            let verb = if from.is_some_and(|from| from <= seq) { "repeats" } else { "relies on" };
            format!("{verb} the step {:?}, whose undo {} has not succeeded", undo.step, undo.id.plain())
        });

        // `stale` finds kept steps that may depend on undone work. `followed_failure` finds failed steps that the
        // replay repeats, although the handler has since run other steps, which may have compensated for the failure.
        self.stale(from)
            .map(|(_, clause)| clause)
            .into_iter()
            .chain(self.followed_failure(from))
            .chain(failed_undo)
            .collect()
    }

    /// Returns the newest failed undo, with the entry of the result that it should have reversed.
    pub(in crate::explain) fn failed_undo(&self) -> Option<(u64, &Undo)> {
        self.failed_undos.last_key_value().filter(|_| !self.is_completed).map(|(seq, undo)| (*seq, undo))
    }

    /// Returns the name, the id and a hazard of each resumed descendant that has one.
    fn unsafe_children(&self, from: Option<u64>) -> impl Iterator<Item = (&str, ExecutionId, String)> {
        self.all_resumed(from).into_iter().filter_map(|(name, child)| {
            Some((name, child.id, child.review.as_ref()?.own_hazards(None).into_iter().next()?))
        })
    }

    /// Returns the sentence on the entries and children that were not read, if there are any.
    pub(in crate::explain) fn unchecked(&self, from: Option<u64>) -> Option<String> {
        let is_fully_read = |child: &Resumed| child.review.as_ref().is_some_and(|review| review.unread == 0);
        match (self.unread, self.all_resumed(from).iter().filter(|(_, child)| !is_fully_read(child)).count()) {
            (0, 0) => None,
            (0, children) => {
                Some(format!("{children} of the children that a replay resumes were not checked for undos"))
            }
            (entries, _) => {
                Some(format!("the first {entries} journal entries were not checked for undos and messages"))
            }
        }
    }

    /// Returns the step from which a replay does all reversed work again, if that replay has no hazard.
    pub(in crate::explain) fn replay_from(&self) -> Option<ReplayFrom> {
        let (from, _) = self.stale(None).filter(|_| !self.is_completed)?;
        self.hazards(Some(from.seq)).is_empty().then_some(from)
    }

    /// Returns the steps that would take effect a second time in a replay `from` an entry, since nothing reversed them.
    fn repeated_effects(&self, from: u64) -> Vec<&str> {
        // A step that reverses other steps cancels them out, so neither it nor they count as repeated.
        let reversals = self.steps.values().filter(|step| !step.reverses.is_empty());
        let cancelled_out: BTreeSet<_> =
            reversals.flat_map(|step| step.reverses.iter().chain([&step.name])).map(String::as_str).collect();
        // `kept` has the steps with side effects that a plain replay would skip. Those from `from` on now run again.
        self.kept().split_off(&from).into_values().filter(|name| !cancelled_out.contains(name)).collect()
    }

    /// Returns the words of the command to run if a plain replay has a hazard.
    pub(in crate::explain) fn next_command(&self, id: ExecutionId) -> Vec<String> {
        let stale_from = self.stale(None).map(|(from, _)| from.seq);
        let (verb, id, option) = if let Some((ancestor, _)) = &self.ancestor {
            ("explain", *ancestor, None)
        } else if let Some((_, undo)) = self.failed_undo() {
            ("replay", undo.id, None)
        } else if let Some((_, child, _)) = self.unsafe_children(stale_from).last() {
            // The child must be replayed first. The parent's replay then uses the child's new result.
            ("explain", child, None)
        } else if let Some(from) = self.replay_from().filter(|from| self.repeated_effects(from.seq).is_empty()) {
            ("replay", id, Some(from.option()))
        } else {
            // Only the user knows whether the later steps depend on the reversed work.
            ("steps", id, None)
        };
        [verb.to_owned(), id.plain()].into_iter().chain(option).collect()
    }

    /// Says what to do about a replay that has a hazard.
    pub(in crate::explain) fn remedy(&self, id: ExecutionId) -> String {
        let undo = self.failed_undo().map(|(_, undo)| format!("first run `leasehold replay {}`, or ", undo.id.plain()));
        let from = self.replay_from().map(|from| {
            let option = quoted(&from.option());
            match &self.repeated_effects(from.seq)[..] {
                [] => format!("replay it with `{option}`, or "),
                again => format!("replay it with `{option}` if {} should take effect again, or ", listed(again)),
            }
        });
        format!(
            "{}check `leasehold steps {}` and replay it by id with `--force` if it needs nothing that was reversed",
            undo.or(from).unwrap_or_default(),
            id.plain()
        )
    }
}
