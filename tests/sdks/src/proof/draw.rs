//! Draws a program and its faults from a seed.

use super::program::{BATCH, Body, Choice, Cue, Fault, LIMIT_MS, Line, Program};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

/// The names after which a program gets only plain steps, so that each stays cheap.
const NAMES_MAX: usize = 12;

/// The surroundings of a line.
#[derive(Clone, Copy, Default)]
struct Place<'a> {
    /// The start of all names, which is empty outside children.
    prefix: &'a str,
    depth: u32,
    is_in_loop: bool,
    is_loose: bool,
}

impl Place<'_> {
    /// Returns true if a line runs once, in the execution that gets the messages.
    const fn is_in_root(self) -> bool {
        self.prefix.is_empty() && !self.is_in_loop
    }
}

struct Draw {
    chance: StdRng,
    is_released: bool,
    names: usize,
    messages: Vec<(Cue, String)>,
}

/// Returns the program of a seed. For released SDKs it has no line that they lack.
pub fn program(seed: u64, is_released: bool) -> Program {
    let mut draw = Draw { chance: StdRng::seed_from_u64(seed), is_released, names: 0, messages: Vec::new() };
    let (top, mut lines, mut faults) = (Place::default(), Vec::new(), Vec::new());
    if draw.percent(20) {
        let [a, b, added] = [(); 3].map(|()| Line::Run(draw.body(top)));
        let nap = Line::Sleep(draw.name(top, 'z'), 20);
        lines.push(Line::Changed([vec![a.clone(), nap.clone(), b.clone()], vec![added, b, nap, a]]));
        faults.push((draw.pick([1, 1, 2, 3]), Fault::NewCode));
    }
    for _ in 0..draw.pick([2, 2, 3]) {
        lines.extend(draw.lines(top));
    }
    let calls = 1..=draw.names.div_ceil(2);
    if draw.percent(35) {
        for _ in 0..3 {
            draw.messages.push((Cue::Number(draw.chance.random_range(calls.clone())), BATCH.to_owned()));
        }
        if !is_released && draw.percent(65) {
            lines.insert(draw.chance.random_range(1..=lines.len()), Line::Close(draw.name(top, 'x')));
        }
    }
    if draw.percent(25) {
        lines.push(Line::Run(Body { refuses: 1, ..draw.body(top) }));
    }
    for (fault, share) in
        [(Fault::LostLease, 25), (Fault::LostAnswer, 25), (Fault::Cancel, 30), (Fault::Replacement, 12)]
    {
        if draw.percent(share) {
            faults.push((draw.chance.random_range(calls.clone()), fault));
        }
    }
    Program { lines, faults, replays: draw.pick([0, 3, 3, 3, 3]), messages: draw.messages }
}

impl Draw {
    fn percent(&mut self, share: u32) -> bool {
        self.chance.random_ratio(share, 100)
    }

    fn pick<T: Copy, const N: usize>(&mut self, among: [T; N]) -> T {
        among[self.chance.random_range(0..N)]
    }

    fn name(&mut self, place: Place, letter: char) -> String {
        self.names += 1;
        format!("{}{letter}{}", place.prefix, self.names)
    }

    /// Returns a body that succeeds in the end.
    fn body(&mut self, place: Place) -> Body {
        Body {
            name: self.name(place, 's'),
            takes_ms: if place.is_loose { self.pick([0, 20, 150]) } else { 0 },
            fails: self.percent(8).into(),
            retries: 3,
            undo: self.percent(40).then(|| self.pick([0, 0, 0, 0, 0, 0, 1, 99])),
            is_loose: place.is_loose,
            ..Body::default()
        }
    }

    fn pause(&mut self, place: Place) -> Body {
        Body { name: self.name(place, 'p'), takes_ms: self.pick([0, 30]), ..Body::default() }
    }

    /// Returns a line, and at times another after it that leads to a new run.
    fn lines(&mut self, place: Place) -> Vec<Line> {
        let mut lines = vec![self.line(place)];
        if !self.is_released && place.is_in_root() && self.percent(18) {
            let send =
                if self.percent(65) { Line::Ask(self.name(place, 'q')) } else { Line::Tell(self.name(place, 't')) };
            lines.insert(self.pick([0, 1]), send);
        }
        if self.percent(20) {
            lines.push(Line::Sleep(self.name(place, 'z'), self.pick([1, 50])));
        } else if !self.is_released && place.prefix.is_empty() && self.percent(12) {
            lines.push(Line::Pause(Body { fails: 1, ..self.pause(place) }));
        }
        lines
    }

    fn line(&mut self, outer: Place) -> Line {
        let place = Place { depth: outer.depth + 1, ..outer };
        let loose = Place { is_loose: true, ..place };
        let is_plain = self.names >= NAMES_MAX || self.percent((35 * outer.depth).min(100));
        match if is_plain { 0 } else { self.chance.random_range(0..=11) } {
            1 if !place.is_in_loop => Line::Loop(self.lines(Place { is_in_loop: true, ..place })),
            2 if !place.is_in_loop => {
                let refuses = self.percent(50);
                self.child(place, refuses)
            }
            3 | 4 => {
                let mut branches = vec![self.lines(loose), self.lines(loose)];
                if !self.is_released && self.percent(35) {
                    let pause = Body { refuses: self.percent(50).into(), ..self.pause(place) };
                    branches[1].insert(0, Line::Pause(pause));
                }
                self.together(branches)
            }
            5 if place.is_in_root() => self.question(loose),
            6 => {
                let head = Line::Run(self.body(place));
                self.fork(place, Choice::Parity, vec![head])
            }
            7 => {
                let head = self.failure(loose);
                self.fork(place, Choice::Try, vec![head])
            }
            8 if !self.is_released => {
                let limit = Some(self.pick(["timeout_ms", "limit_ms"]).to_owned());
                let (takes_ms, retries) = (self.pick([0, 1, 4, 4]) * LIMIT_MS, self.pick([0, 0, 1]));
                let head = Line::Run(Body { takes_ms, retries, limit, fails: 0, ..self.body(loose) });
                self.fork(place, Choice::Try, vec![head])
            }
            9..=11 => {
                let (choice, heads) =
                    (self.pick([Choice::Race, Choice::RaceToTheEnd]), [(); 2].map(|()| self.rival(loose)));
                self.fork(place, choice, heads.into())
            }
            _ => Line::Run(Body { refuses: self.percent(8).into(), ..self.body(place) }),
        }
    }

    fn together(&mut self, branches: Vec<Vec<Line>>) -> Line {
        if self.percent(50) { Line::Join(branches) } else { Line::Group(branches) }
    }

    fn child_name(&mut self, place: Place) -> String {
        let letter = if self.is_released { 'c' } else { self.pick(['c', 'd', 'a']) };
        self.name(place, letter)
    }

    fn child(&mut self, outer: Place, refuses: bool) -> Line {
        let name = self.child_name(outer);
        let place = Place { prefix: &format!("{name}."), is_loose: false, ..outer };
        let mut lines = self.lines(place);
        lines.push(Line::Run(Body { refuses: refuses.into(), ..self.body(place) }));
        Line::Child(name, lines)
    }

    /// Returns a branch that waits for an answer, beside one that pauses before it sends the question.
    fn question(&mut self, place: Place) -> Line {
        let pause = (!self.is_released).then(|| Line::Pause(self.pause(place)));
        let (ask, answer) = (self.body(place), self.name(place, 'm'));
        self.messages.push((Cue::Body(ask.name.clone()), answer.clone()));
        self.together(vec![pause.into_iter().chain([Line::Run(ask)]).collect(), vec![Line::Receive(answer)]])
    }

    /// Returns a line that fails at first.
    fn failure(&mut self, place: Place) -> Line {
        if !place.is_in_loop && self.percent(30) {
            return self.child(place, true);
        }
        let failing = Line::Run(Body { refuses: 1, ..self.body(place) });
        if self.percent(60) {
            return failing;
        }
        let sibling = vec![Line::Run(self.body(place)), Line::Run(self.body(place))];
        self.together(vec![sibling, vec![failing]])
    }

    /// Returns a step that ends well, sooner or later.
    fn rival(&mut self, place: Place) -> Line {
        let ms = self.pick([1, 100, 400]);
        match self.chance.random_range(0..6) {
            0 => Line::Sleep(self.name(place, 'z'), ms),
            1 if place.is_in_root() => {
                let name = self.name(place, 'm');
                self.messages.push((Cue::Time(2 * ms), name.clone()));
                Line::Receive(name)
            }
            2 if place.is_in_root() => {
                let name = self.child_name(place);
                let step = Line::Run(self.body(Place { prefix: &format!("{name}."), ..place }));
                Line::Child(name, vec![step])
            }
            _ => Line::Run(self.body(place)),
        }
    }

    fn fork(&mut self, place: Place, choice: Choice, heads: Vec<Line>) -> Line {
        let arms = [(); 2].map(|()| {
            let mut arm = vec![Line::Run(self.body(place))];
            if self.percent(20) {
                arm.extend(self.lines(place));
            }
            arm
        });
        Line::Fork(choice, heads, arms.into())
    }
}
