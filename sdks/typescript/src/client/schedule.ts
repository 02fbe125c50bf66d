// Builds the definition of a schedule, which starts a task or a flow at recurring times. It is a plain value, so that
// either a client can store it or a worker can declare it.
import type { Wire } from "../api/types.js";
import { refuseUnknown } from "../core/errors.js";
import { CHECKED_LATER, type Policy, refuseStartBy, request, type TaskLike, withoutUndefined } from "../core/task.js";
import { type Duration, epochMs, toMs } from "../core/time.js";
import { Flow } from "./flow.js";

/** The timing of a schedule, as a `cron` text or as `every` for an interval, and the policy of its runs. */
export type ScheduleOptions = Policy &
  ({ cron: string; every?: undefined } | { every: Duration; cron?: undefined }) & {
    /** The zone of `cron`, such as `Europe/Berlin`. The default is UTC. */
    timeZone?: string;
    /** What happens to a time while the last run is open. The default is `skip`. */
    overlap?: Wire["Overlap"];
    /** Which of several due times run. The default is `latest`. */
    catchUp?: Wire["CatchUp"];
    /** Drops times that are older than this. */
    catchUpWindow?: Duration;
    /** Cancels a last run that no worker has started, in favour of the next time. */
    replaceUnclaimed?: boolean;
    /** Delays each run by less than this, and never as far as the next time. */
    jitter?: Duration;
    /** The earliest time that may get a run. `every` counts from it, or else from 1970. */
    startsAt?: Date;
    /** The latest time that may get a run. */
    endsAt?: Date;
  };

/** The result of `schedule`. It takes effect once `worker.schedules` or `client.putSchedule` gets it. */
export interface Schedule {
  /** Identifies it, so that a new definition replaces the old one. */
  readonly name: string;
  /** The schedule as the HTTP API takes it. */
  readonly request: Wire["PutSchedule"];
}

/** Describes runs of a task, or with the payload `null` of a flow, at the times of `cron` or `every`. */
export function schedule<Sent>(
  name: string,
  task: TaskLike<Sent> | Flow,
  payload: NoInfer<Sent>,
  options: ScheduleOptions,
): Schedule {
  const { cron, every, timeZone, overlap, catchUp, catchUpWindow, ...more } = options;
  const { replaceUnclaimed, jitter, startsAt, endsAt, ...policy } = more;
  if ((cron === undefined) === (every === undefined))
    throw new TypeError(`Schedule ${name} needs either cron or every, but not both`);
  if (task instanceof Flow) refuseUnknown(policy, "The schedule of a flow");
  refuseStartBy(policy, `the schedule ${name}`);
  const text = (time: Date | undefined, field: string) => time && new Date(epochMs(time, field)).toISOString();
  const timing = withoutUndefined({
    cron,
    every_ms: toMs(every, "every"),
    time_zone: timeZone,
    overlap,
    catch_up: catchUp,
    catch_up_window_ms: toMs(catchUpWindow, "catchUpWindow"),
    replace_unclaimed: replaceUnclaimed || undefined,
    jitter_ms: toMs(jitter, "jitter"),
    starts_at: text(startsAt, "startsAt"),
    ends_at: text(endsAt, "endsAt"),
  });
  const target =
    task instanceof Flow ? { flow: task.request } : { execution: request(task, payload, policy, CHECKED_LATER) };
  return { name, request: { ...timing, ...target } };
}
