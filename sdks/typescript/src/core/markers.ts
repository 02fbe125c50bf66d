// Names the journal entries that workers store and clients hide.
//
// When a handler has caught a step's failure, the worker stores a marker before the next step starts, so that a later
// run does not repeat the failed step and take both paths.

/** A fallback marker's name is this prefix and a journal position. Released SDKs ignore results under this prefix. */
export const FALLBACK = "leasehold.wait/fallback/";
