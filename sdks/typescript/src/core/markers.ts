// Names the journal entries that workers store and clients hide.

/** A fallback marker's name is this prefix and a journal position. Released SDKs ignore results under this prefix. */
export const FALLBACK = "leasehold.wait/fallback/";
