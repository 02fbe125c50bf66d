// Defines the object storage in which a codec keeps large values, and implements it for a folder and for S3. In this
// file, a *store* is that storage, not the engine's store.
import { builtin } from "../core/node.js";

/** Matches an object's name: the SHA-256 of its content, and the start of the SHA-256 of its salt. */
export const NAME = /[0-9a-f]{64}-[0-9a-f]{16}/g;

export const isName = (name: string): boolean => name.match(NAME)?.[0] === name;

/**
 * Objects by name. A name has up to 128 lower-case letters, digits, dashes and dots.
 * `signal` aborts when the codec stops waiting for a `get`. An unfinished `put` first gets another hour.
 *
 * A transfer never fails just because it is slow. If the object storage has not responded after 60 seconds, the SDK
 * sends the request again and keeps the first one running. Whichever succeeds first is used. For an upload, the SDK
 * waits one second longer for each 64 KiB. It waits four times as long before each further repeat. Meanwhile,
 * `leasehold explain` shows `codec_failing`. List and delete requests are not repeated.
 *
 * Waiting for object storage does not count toward a task's `timeout`. Once half of the timeout has passed, the worker
 * repeats an unanswered request after only 5 seconds by default (a sixth of its lease). If the object storage has still
 * not responded one lease period (30 s by default) after the task's timeout, the lease expires and the task runs again,
 * as it would after a crash.
 *
 * When a task is cancelled or loses its lease, the worker stops waiting for the transfer and frees the slot. If it was
 * uploading a step's result, it first tries the upload once more, because the step's undo can run only if the step is
 * stored.
 *
 * If one request contains several large values, such as the results of parallel steps, the SDK transfers up to 16 at
 * once. To limit memory use, it uploads fewer at once if they would exceed about 32 MiB together.
 */
export interface Store {
  /** Resolves once the whole object is durable. It renews the time of one that exists. */
  put(name: string, data: Uint8Array, options?: { signal: AbortSignal }): Promise<void>;
  /** Returns an object, and rejects if it is missing. */
  get(name: string, options?: { signal: AbortSignal }): Promise<Uint8Array>;
  /** Yields each name with the time of its last `put`. */
  list(): AsyncIterable<{ name: string; time: Date }>;
  /** Removes an object, if it exists. */
  delete(name: string): Promise<void>;
}

/** A folder that all clients and workers share. It must exist, so that a missing mount is noticed. */
export function folderStore(path: string): Store {
  const fs = builtin("node:fs/promises");
  const root = builtin("node:path").resolve(path);
  return {
    async put(name, data) {
      // Writing a draft and renaming it means that no reader sees a partial file. The draft's name looks like an
      // object's, so `removeUnused` treats a draft that a crash has left as an object without an owner.
      const draft = `${root}/${name.slice(0, 64)}-${builtin("node:crypto").randomBytes(8).toString("hex")}`;
      try {
        await fs.writeFile(draft, data, { flag: "wx", flush: true });
        await fs.rename(draft, `${root}/${name}`);
      } finally {
        await fs.rm(draft, { force: true });
      }

      // Sync the folder too, so that the rename survives a crash.
      if (process.platform === "win32") return;
      const folder = await fs.open(root);
      await folder.sync().finally(() => folder.close());
    },

    get: (name) => fs.readFile(`${root}/${name}`),
    async *list() {
      for await (const { name } of await fs.opendir(root)) {
        // A draft may have got its name meanwhile.
        const found = builtin("node:fs").statSync(`${root}/${name}`, { throwIfNoEntry: false });
        if (found) yield { name, time: found.mtime };
      }
    },
    delete: (name) => fs.rm(`${root}/${name}`, { force: true }),
  };
}

interface Abortable {
  abortSignal?: AbortSignal;
}

interface Located {
  Bucket: string;
  Key: string;
}

/** The part of the class `S3` of `@aws-sdk/client-s3` that a store calls. */
export interface S3Calls {
  putObject(input: Located & { Body: Uint8Array }, options?: Abortable): Promise<unknown>;
  getObject(input: Located, options?: Abortable): Promise<{ Body?: { transformToByteArray(): Promise<Uint8Array> } }>;
  deleteObject(input: Located): Promise<unknown>;
  listObjectsV2(input: {
    Bucket: string;
    Prefix: string;
    ContinuationToken?: string;
  }): Promise<{ Contents?: { Key?: string; LastModified?: Date }[]; NextContinuationToken?: string }>;
}

/** The `put` functions that leave no partial object when they are aborted. */
export const atomicPuts = new WeakSet<Store["put"]>();

/** The objects below a prefix of a bucket. */
export function s3Store(client: S3Calls, bucket: string, prefix = ""): Store {
  if (!client.putObject)
    throw new TypeError("s3Store needs an S3 instance from @aws-sdk/client-s3, not an S3Client; pass new S3(...)");
  const at = (name: string) => ({ Bucket: bucket, Key: prefix + name });
  // An unanswered request would keep one of the client's connections for ever.
  const abortable = (options?: { signal: AbortSignal }) => ({ abortSignal: options?.signal });
  const put: Store["put"] = async (name, Body, options) =>
    void (await client.putObject({ ...at(name), Body }, abortable(options)));
  atomicPuts.add(put);
  return {
    put,
    get: async (name, options) => (await client.getObject(at(name), abortable(options))).Body!.transformToByteArray(),
    async *list() {
      let ContinuationToken: string | undefined;
      do {
        const page = await client.listObjectsV2({ Bucket: bucket, Prefix: prefix, ContinuationToken });
        for (const one of page.Contents ?? []) yield { name: one.Key!.slice(prefix.length), time: one.LastModified! };
        ContinuationToken = page.NextContinuationToken;
      } while (ContinuationToken);
    },
    delete: async (name) => void (await client.deleteObject(at(name))),
  };
}
