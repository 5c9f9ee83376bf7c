/** The bucket to which streams offload their segments: its address, its limits, and the reports about it. */

const DAY_MS = 86_400_000
/** How long an object stays in the bucket after its segment was removed. */
export const DELETE_AFTER_MS = { min: 1_000, initial: 3 * DAY_MS, max: 3_650 * DAY_MS } as const
const PREFIX_CHARS_MAX = 200

export interface BucketAddress {
  readonly name: string
  /** The prefix of all object keys. It is empty, or ends with a slash. */
  readonly prefix: string
}

/** Parses `s3://name/prefix`. Returns undefined if the value is no such address. */
export function parseBucketUrl(url: unknown): BucketAddress | undefined {
  if (typeof url !== 'string') return undefined
  const [, name, path = ''] = /^s3:\/\/([a-z\d][a-z\d._-]{1,61}[a-z\d])(?:\/([\w./-]*))?$/.exec(url) ?? []
  if (name === undefined) return undefined
  const prefix = path === '' || path.endsWith('/') ? path : `${path}/`
  // Reject empty, `.` and `..` path segments: proxies and object stores normalize them, which would change the key.
  return prefix.length > PREFIX_CHARS_MAX || /\/\.{0,2}\//.test(`/${prefix}`) ? undefined : { name, prefix }
}

export function bucketUrlOf({ name, prefix }: BucketAddress): string {
  return `s3://${name}/${prefix}`.slice(0, -1)
}

/**
 * Returns why the bucket's URL or deletion delay is invalid, or undefined. The error omits the URL, which might contain
 * a secret. Machine version 6 allows no underscores in the bucket's name.
 */
export function bucketProblem(
  url: unknown,
  deleteAfterMs: unknown = DELETE_AFTER_MS.initial,
  allowsUnderscores = true,
): string | undefined {
  const address = parseBucketUrl(url)
  if (address === undefined || (!allowsUnderscores && address.name.includes('_'))) {
    const name = `a name of 3 to 63 lowercase letters, digits, dots${allowsUnderscores ? ', underscores' : ''} and hyphens`
    return `the bucket must be s3://name/prefix, with ${name}, and an optional prefix of fewer than ${PREFIX_CHARS_MAX} letters, digits and . _ - /`
  }
  const { min, max } = DELETE_AFTER_MS
  const isValid =
    Number.isInteger(deleteAfterMs) && (deleteAfterMs as number) >= min && (deleteAfterMs as number) <= max
  return isValid ? undefined : `deleteAfterMs must be a whole number from ${min} to ${max}`
}

/** What the cluster keeps in its bucket. */
export interface BucketUsage {
  /** The bucket and the prefix, as `s3://name/prefix`. */
  readonly url: string
  /** The folder below the prefix that belongs to this cluster. Empty until the leader has chosen it. */
  readonly folder: string
  /**
   * How long an object stays in the bucket after its segment was removed. A backup that refers to the bucket's objects
   * is valid for this long.
   */
  readonly deleteAfterMs: number
  /** The number of offloaded segments. Each is one object. */
  readonly objects: number
  /** The compressed size of the cluster's objects in the bucket. */
  readonly objectBytes: number
  /** The size of the offloaded segments before compression. */
  readonly offloadedBytes: number
  /** The size of the closed segments that are not offloaded yet. */
  readonly waitingBytes: number
  /** The number of objects that will be deleted when their delay has passed. */
  readonly deletions: number
  /** The size of the objects that will be deleted. */
  readonly deletionBytes: number
  /** The number of objects that a restored or cloned cluster has yet to copy from the original cluster's folder. */
  readonly borrowed: number
  /** The number of objects whose loss an operator has accepted. */
  readonly lost: number
}

/** One member's access to the bucket. */
export interface BucketMember {
  /** The id of the member. */
  readonly node: string
  /** Why the member cannot use the bucket. Absent if it can. */
  readonly problem?: string
  /** The size of the member's local copies of offloaded segments. Absent if the member has not answered. */
  readonly localBytes?: number
  /** The number of objects that the member knows to be missing or damaged. Absent if the member has not answered. */
  readonly damaged?: number
}

/** The result of `admin.bucketStatus`. */
export interface BucketStatus extends BucketUsage {
  /** All members, sorted by id. */
  readonly members: readonly BucketMember[]
  /** Other clusters that are copying this cluster's objects, named by their folders. No object is deleted meanwhile. */
  readonly borrowers?: readonly string[]
}

/** An object that is missing, damaged or unreadable. */
export interface BucketFault {
  /** The key of the object in the bucket. */
  readonly key: string
  /** The stream whose messages the object holds. */
  readonly stream: string
  /** The partition whose messages the object holds. */
  readonly partition: number
  /** The offset of the first message. */
  readonly first: number
  /** The offset after the last message. */
  readonly next: number
  /** What is wrong with the object. */
  readonly problem: string
}

/** The result of `admin.checkBucket`. */
export interface BucketCheck {
  /** The number of objects that were checked. Objects whose loss was accepted are left out. */
  readonly objects: number
  /** How many of the checked objects are missing, damaged or unreadable. */
  readonly faulty: number
  /** The first 1,000 of the faulty objects. */
  readonly faults: readonly BucketFault[]
  /** The number of unreferenced objects in the cluster's folder, including those that this check has deleted. */
  readonly orphans: number
  /** The total size of the unreferenced objects (`orphans`). */
  readonly orphanBytes: number
  /** How many orphans the check has deleted. */
  readonly deletedOrphans: number
  /** The number of objects that are still missing or damaged after their loss was accepted. */
  readonly lost: number
  /** The number of objects that are still in the folder of another cluster. */
  readonly borrowed: number
}

/** The objects of the cluster that a bucket lacks. */
export interface MissingObjects {
  /** The number of missing or truncated objects. Objects whose loss was accepted are left out. */
  readonly count: number
  /** The first 1,000 of the faulty objects. */
  readonly faults: readonly BucketFault[]
}

/**
 * A claim that a node has written to the bucket, to mark `folder` as this cluster's (ADR 53). If `folder` differs from
 * `formerFolder`, the cluster moves to that new folder.
 */
export interface FolderClaim {
  readonly formerFolder: string
  readonly folder: string
  readonly claim: string
}

/**
 * The result of the task `testAccess`: the folder that it has claimed, and the cluster's objects that are missing from
 * the bucket. Since machine version 7.
 */
export interface ClaimedBucket extends FolderClaim {
  readonly missing: MissingObjects
}

/** Counts a node's requests to the object store since the node started. */
export interface StoreCounts {
  requests: number
  errors: number
  uploadedBytes: number
  downloadedBytes: number
}

export interface BucketMetrics extends BucketUsage, Readonly<StoreCounts> {
  readonly objectsMax: number
  readonly localBytes: number
  readonly damaged: number
  readonly isUsable: boolean
}

/**
 * A bucket operation that may take too long for one query. The client polls it by repeating the query `bucketTask` with
 * the same id.
 */
export type BucketTask =
  /**
   * Tests that every member can write, read and delete an object at this URL. With `claims`, the task also claims a
   * folder for the cluster. If the cluster has offloaded objects, the bucket must contain one of them or an earlier
   * claim of the cluster. `acceptMissing` turns off that check.
   */
  | { readonly kind: 'testAccess'; readonly url: string; readonly claims?: boolean; readonly acceptMissing?: boolean }
  | { readonly kind: 'check'; readonly deleteOrphans: boolean; readonly full: boolean }
  /** Verifies that a bucket object is lost. The task fails if the object is intact, or if a member can replace it. */
  | { readonly kind: 'confirmLoss'; readonly key: string }

export interface TaskProgress {
  readonly isDone: boolean
  readonly result?: unknown
}
