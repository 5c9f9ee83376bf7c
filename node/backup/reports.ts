/**
 * The options and results of verifying and restoring a backup. The package ships these types, so they must not depend on
 * the state machine.
 */

/** The result of verifying a backup. */
export interface BackupVerification {
  /**
   * False if the backup comes from a later release, whose state this one cannot read. Then only the checksums were
   * verified.
   */
  readonly isStateVerified: boolean
  /** The number of log entries that messages refer to, and that are missing from the backup. */
  readonly missingEntries: number
  /** The number of pages of stream segments that are missing from the backup. Absent if none is missing. */
  readonly missingPages?: number
  /**
   * The number of stream messages that a single-node cluster had already lost before it wrote them to a segment file.
   * Absent if there are none.
   */
  readonly lostMessages?: number
  /** The offsets of streams whose messages the backup lacks. Absent if there are none. */
  readonly missingMessages?: readonly MissingMessages[]
  /** True if the backup ends where the log of a stopped node was damaged, so that it lacks all later changes. */
  readonly isLogCut?: true
  /** The number of streams. Absent if there are none, or if the state was not verified. */
  readonly streams?: number
  /** The number of stream messages, including delayed ones, without missing ones. Absent if `streams` is absent. */
  readonly streamMessages?: number
  /** The objects that the backup needs. Absent if it is self-contained. */
  readonly refersTo?: BucketReference
}

/** Options of `restoreNode`. */
export interface RestoreNodeOptions {
  /** The file that `meshmq backup` or `client.admin.backup` has made: its path, or a stream of its bytes. */
  readonly file: string | AsyncIterable<Uint8Array>
  /** The id of the member whose data directory is created. It must be a key of `cluster`. */
  readonly id: string
  /** The addresses of all members of the new cluster, by id. Pass the same list for each member. */
  readonly cluster: Readonly<Record<string, string>>
  /**
   * The data directory to create, which must be missing or empty. It may be a mount point or a link, and keeps its
   * owner and mode.
   */
  readonly dataDir: string
}

/** The result of `restoreNode`. */
export interface RestoreReport {
  /** The id of the restored member. */
  readonly node: string
  /** The id of the new cluster. */
  readonly clusterId: string
  /** When the backup was made. */
  readonly madeAt: Date
  /** The number of restored queues. */
  readonly queues: number
  /** The number of restored messages in queues. */
  readonly messages: number
  /** The number of restored streams. Absent if there are none. */
  readonly streams?: number
  /** The number of messages in these streams, including delayed ones, without missing ones. Absent if there are no streams. */
  readonly streamMessages?: number
  /**
   * The number of log entries that messages refer to, but that are missing from the backup. Absent if there are none.
   */
  readonly missingEntries?: number
  /** The number of stream segment pages that are missing from the backup. Absent if there are none. */
  readonly missingPages?: number
  /**
   * The number of stream messages that the backed-up cluster had already lost: it had only one node, and they were
   * damaged in the log before they reached a stream segment. Absent if there are none.
   */
  readonly lostMessages?: number
  /** The offsets of streams whose messages the backup lacks. Absent if there are none. */
  readonly missingMessages?: readonly MissingMessages[]
  /** True if the backup ends where the log of a stopped node was damaged, so that it lacks all later changes. */
  readonly isLogCut?: true
  /** The objects that the new cluster must copy. Absent if the backup is self-contained. */
  readonly refersTo?: BucketReference
}

/** Consecutive offsets of a stream whose messages a backup lacks. */
export interface MissingMessages {
  /** The name of the stream. */
  readonly stream: string
  /** The number of the partition. */
  readonly partition: number
  /** The offset of the first missing message. */
  readonly first: number
  /** The offset after the last missing message. */
  readonly next: number
  /**
   * The key of the missing or damaged bucket object that had the messages. Absent if the messages were lost on the
   * nodes' disks.
   */
  readonly key?: string
  /** Whether an operator had accepted the loss of these messages before the backup was made. */
  readonly isAccepted: boolean
}

/**
 * Describes the bucket objects on which a backup depends. The backup refers to these objects instead of containing
 * their stream segments.
 */
export interface BucketReference {
  /** The bucket and the prefix, as `s3://name/prefix`. */
  readonly url: string
  /** The number of objects, without those that are known to be missing or damaged. */
  readonly objects: number
  /** The cluster that was backed up deletes none of the objects before this time. */
  readonly validUntil: Date
  /**
   * Whether the bucket listed each object with its size when the backup was made. The objects' contents were not read.
   * False for the backup of a stopped node.
   */
  readonly isChecked: boolean
}
