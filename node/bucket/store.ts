/** The calls that a node makes to an object store. s3/client.ts implements them, and so does the simulator. */

/** An object store such as S3. Its methods reject with BucketError on any failure, including an aborted signal. */
export interface ObjectStore {
  put(key: string, parts: readonly Uint8Array[], signal: AbortSignal): Promise<void>
  /** Reads `length` bytes from `position` on. Returns fewer only if the object ends before. */
  get(key: string, position: number, length: number, signal: AbortSignal): Promise<Uint8Array>
  copy(fromKey: string, toKey: string, signal: AbortSignal): Promise<void>
  /** Also succeeds if the object does not exist. */
  delete(key: string, signal: AbortSignal): Promise<void>
  list(prefix: string, signal: AbortSignal): AsyncIterable<readonly ListedObject[]>
  /** The URL of the store, for error messages. It has no credentials. */
  endpoint?(): string | undefined
}

export interface ListedObject {
  readonly key: string
  readonly bytes: number
  /** The time since the object was written, by the clock of the object store. */
  readonly ageMs: number
}

export class BucketError extends Error {
  override readonly name = 'BucketError'
  /** True if the store's answer shows that the object is missing or damaged. If false, the object may be intact. */
  readonly isDamage: boolean

  constructor(message: string, isDamage = false) {
    super(message)
    this.isDamage = isDamage
  }
}

/** Returns a BucketError as a value. Rethrows any other error, which comes from a failed disk or a bug. */
export function asBucketError(error: unknown): BucketError {
  if (error instanceof BucketError) return error
  throw error
}

export function errorOf(request: Promise<unknown>): Promise<BucketError | undefined> {
  return request.then(() => undefined, asBucketError)
}
