//! The columns of the table.

/// The bound on commands in flight that an operation counts against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// No bound.
    Free,
    /// The reserve of lease holders.
    Holder,
    /// The bound of all other callers.
    Outside,
}

/// One row of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Operation {
    /// The name of its trait method, span, file and test module.
    pub name: &'static str,
    /// The trait that carries it, in lower case.
    pub concern: &'static str,
    /// The HTTP method, in upper case.
    pub method: &'static str,
    /// The HTTP path, with `{parameters}`.
    pub path: &'static str,
    /// The words of its command after `leasehold`.
    pub cli: Option<&'static str>,
    /// The permit class of its command.
    pub class: Class,
    /// True if it changes no record.
    pub reads: bool,
    /// True if it adds executions, frames or parts of a flow. A full store refuses it.
    pub grows: bool,
    /// True if a caller may send the same arguments again after an unknown outcome.
    pub repeatable: bool,
    /// True if it may change the header, the graph or a join of a flow.
    pub touches_flow: bool,
    /// True if it mints waitpoint tokens, so that its partition needs a key.
    pub mints: bool,
}

impl Operation {
    /// Returns the names of the parameters in its path, in order.
    pub fn path_parameters(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.path.split(['{', '}']).skip(1).step_by(2)
    }

    /// Returns a row without attributes. `GET` implies `reads`.
    pub(crate) const fn new(
        concern: &'static str,
        name: &'static str,
        method: &'static str,
        path: &'static str,
    ) -> Self {
        let reads = matches!(method.as_bytes(), b"GET");
        Self {
            name,
            concern,
            method,
            path,
            cli: None,
            class: Class::Outside,
            reads,
            grows: false,
            repeatable: reads,
            touches_flow: false,
            mints: false,
        }
    }

    /// Returns the row of a command that only the engine sends. It has no route.
    pub(crate) const fn internal(name: &'static str) -> Self {
        Self::new("internal", name, "", "")
    }

    pub(crate) const fn cli(self, words: &'static str) -> Self {
        Self { cli: Some(words), ..self }
    }

    pub(crate) const fn free(self) -> Self {
        Self { class: Class::Free, ..self }
    }

    pub(crate) const fn holder(self) -> Self {
        Self { class: Class::Holder, ..self }
    }

    pub(crate) const fn reads(self) -> Self {
        Self { reads: true, ..self.repeatable() }
    }

    pub(crate) const fn grows(self) -> Self {
        Self { grows: true, ..self }
    }

    pub(crate) const fn repeatable(self) -> Self {
        Self { repeatable: true, ..self }
    }

    pub(crate) const fn touches_flow(self) -> Self {
        Self { touches_flow: true, ..self }
    }

    pub(crate) const fn mints(self) -> Self {
        Self { mints: true, ..self }
    }
}
