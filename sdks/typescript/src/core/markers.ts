// Names the journal entries that workers store and clients hide.
//
// A *fallback* is the first step that a handler calls after it has caught a step's failure. The worker stores a marker
// before the fallback starts, so that a later run does not repeat the failed step and take both paths.

/** A fallback marker's name is this prefix and a journal position. Released SDKs ignore results under this prefix. */
export const FALLBACK = "leasehold.wait/fallback/";
