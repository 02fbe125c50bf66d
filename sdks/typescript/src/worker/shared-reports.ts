// Passes the results and failures of finished tasks to the thread that renews leases. That thread reports one if
// another handler blocks the event loop, so that a task which finished in time does not time out.
//
// Small reports go through shared memory, because a message would wake the thread for every task.

/** The room for one report. */
export const REPORT_BYTES = 1024;

const encoder = new TextEncoder();

export class SharedReports {
  readonly bytes: Uint8Array;
  /** A length stays 0 until its report is completely written. */
  readonly lengths: Uint16Array;

  constructor(count: number) {
    const memory = new SharedArrayBuffer(count * (REPORT_BYTES + Uint16Array.BYTES_PER_ELEMENT));
    this.bytes = new Uint8Array(memory, 0, count * REPORT_BYTES);
    this.lengths = new Uint16Array(memory, count * REPORT_BYTES);
  }

  /** Returns false if the report is too large, or if its place has an earlier one, which the thread may be reading. */
  write(index: number, report: string): boolean {
    if (this.lengths[index] !== 0) return false;
    const place = this.bytes.subarray(index * REPORT_BYTES, (index + 1) * REPORT_BYTES);
    const { read, written } = encoder.encodeInto(report, place);
    if (read < report.length) return false;

    Atomics.store(this.lengths, index, written);
    return true;
  }
}
