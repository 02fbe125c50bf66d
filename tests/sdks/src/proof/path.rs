//! Checks that the effects are those of one path through the program.

use super::judge::Findings;
use super::ledger::{Call, Ledger};
use super::program::{BATCH, Choice, Line, ROUNDS, UNDONE, body};
use std::slice;

pub struct Walk<'a> {
    pub ledger: &'a Ledger,
    pub findings: &'a mut Findings,
}

impl<'a> Walk<'a> {
    /// Checks lines in a scope. If the handler has passed them, each must have left its effect.
    pub fn lines(&mut self, lines: &[Line], scope: &str, is_passed: bool) {
        for (place, line) in lines.iter().enumerate() {
            self.sequence(line, &lines[place + 1..], scope);
            match line {
                Line::Run(body) if is_passed => {
                    if !self.effects(slice::from_ref(line), scope).iter().any(|call| self.ledger.is_live(call)) {
                        self.findings.add("missing effect", format!("{scope}{} has no live key", body.name));
                    }
                }
                Line::Receive(topic) if is_passed => self.received(topic),
                Line::Close(_) if is_passed => self.received(BATCH),
                Line::Run(_) | Line::Pause(_) | Line::Sleep(..) | Line::Receive(_) | Line::Close(_) => {}
                Line::Ask(name) => self.asked(name, is_passed),
                Line::Tell(name) => self.told(name, is_passed),
                Line::Child(_, lines) => self.lines(lines, scope, is_passed),
                Line::Loop(lines) => (0..ROUNDS).for_each(|round| self.lines(lines, &format!("{round}/"), is_passed)),
                Line::Join(branches) | Line::Group(branches) => {
                    for lines in branches {
                        self.lines(lines, scope, is_passed);
                    }
                }
                Line::Changed(versions) => {
                    self.lines(&versions[usize::from(self.ledger.has_new_code)], scope, is_passed);
                }
                Line::Fork(choice, heads, arms) => {
                    self.exclude(*choice, heads, arms, scope);
                    // A try counts only where it has caught something.
                    if self.follow(*choice, heads, arms, scope, is_passed) == 0 && *choice == Choice::Try {
                        continue;
                    }
                }
            }
            self.findings.seen.extend(is_passed.then(|| line.kind()));
        }
    }

    fn effects(&self, lines: &[Line], scope: &str) -> Vec<&'a Call> {
        self.ledger
            .effects()
            .filter(|call| call.step.starts_with(scope) && body(lines, call.name()).is_some())
            .collect()
    }

    /// Finds a result that rests on an undone effect of an earlier line, although a replay has repeated that one.
    fn sequence(&mut self, line: &Line, later: &[Line], scope: &str) {
        let (ledger, earlier) = (self.ledger, self.effects(slice::from_ref(line), scope));
        for kept in self.effects(later, scope) {
            let is_repeated = |undone: &Call| {
                let mut repeats = earlier.iter().filter(|call| call.step == undone.step && call.start > kept.start);
                undone.end < kept.start
                    && ledger.is_undone(undone)
                    && repeats.any(|call| ledger.has_returned(&call.receipt))
            };
            if let Some(undone) = earlier.iter().find(|call| is_repeated(call))
                && ledger.has_returned(&kept.receipt)
                && !ledger.replays.iter().any(|replay| replay.warns_of(kept))
            {
                self.findings.add("stale step", format!("{kept} after {undone}"));
            }
        }
    }

    /// Checks that an ask and its undo take turns in the actor's state, and that it stands only after a success.
    fn asked(&mut self, name: &str, is_passed: bool) {
        let (items, turns) = (&self.ledger.items, [name.to_owned(), format!("{name}{UNDONE}")]);
        let own: Vec<_> = items.iter().filter(|item| turns.contains(item)).collect();
        let (stands, evidence) = (own.len() % 2 == 1, format!("{name} in {items:?}"));
        self.findings.seen.extend((own.len() > 1).then_some("undone ask"));
        if own.iter().zip(turns.iter().cycle()).any(|(item, turn)| *item != turn) {
            self.findings.add("ask and undo out of turn", evidence);
        } else if stands && !self.ledger.ends[&self.ledger.root].is_completed() {
            self.findings.add("no undo", evidence);
        } else if is_passed && !stands {
            self.findings.add("missing effect", evidence);
        }
    }

    /// Checks that a tell has arrived once, and once more for each replay that has chosen to repeat it.
    fn told(&mut self, name: &str, is_passed: bool) {
        let Ledger { items, replays, .. } = self.ledger;
        let repeats = replays.iter().filter(|replay| replay.repeats.iter().any(|step| step == name)).count();
        if !(usize::from(is_passed)..=1 + repeats).contains(&items.iter().filter(|item| *item == name).count()) {
            self.findings.add("tell lost or repeated", format!("{name} in {items:?}"));
        }
    }

    fn received(&mut self, topic: &str) {
        for (_, value) in self.ledger.messages.iter().filter(|(own, _)| own == topic) {
            if !self.ledger.has_returned(value) {
                self.findings.add("lost message", format!("the handler never got {value}"));
            }
        }
    }

    /// Walks a fork, and returns the arm that the handler's result shows.
    fn follow(&mut self, choice: Choice, heads: &[Line], arms: &[Vec<Line>], scope: &str, is_passed: bool) -> usize {
        let is_returned = |call: &&Call| self.ledger.has_returned(&call.receipt);
        let taken = arms.iter().position(|arm| self.effects(arm, scope).iter().any(is_returned)).unwrap_or(0);
        for (place, head) in heads.iter().enumerate() {
            let has_ended = place == taken || matches!(choice, Choice::Parity | Choice::RaceToTheEnd);
            self.lines(slice::from_ref(head), scope, is_passed && has_ended);
        }
        for (place, arm) in arms.iter().enumerate() {
            self.lines(arm, scope, is_passed && place == taken);
        }
        taken
    }

    /// Finds effects in two arms of a fork.
    fn exclude(&mut self, choice: Choice, heads: &[Line], arms: &[Vec<Line>], scope: &str) {
        let ledger = self.ledger;
        let is_reopened = self.effects(heads, scope).iter().any(|head| !ledger.is_live(head));
        // Only a replay may choose anew. It cannot warn of an effect that was cut off before it was stored.
        let may_follow = |first: &Call, second: &Call| {
            ledger.replays.iter().filter(|replay| (first.start..second.start).contains(&replay.at)).any(|replay| {
                let is_unknown = !ledger.is_stored(first, replay.at) && (is_reopened || !replay.repeats.is_empty());
                !ledger.is_live(first) || replay.warns_of(first) || is_unknown
            })
        };
        let (left, right) = (self.effects(&arms[0], scope), self.effects(&arms[1], scope));
        let mut pairs = left.iter().flat_map(|one| right.iter().map(move |other| (one, other)));
        if let Some((one, other)) = pairs.find(|(one, other)| !may_follow(one, other) && !may_follow(other, one)) {
            let rule = if matches!(choice, Choice::Race | Choice::RaceToTheEnd) {
                "both paths of a race"
            } else {
                "both paths"
            };
            self.findings.add(rule, format!("{one} and {other}"));
        }
    }
}
