/** The state of a stream and of its groups. The messages are in its partitions. */

import { limits } from '../../../../wire/limits.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import type { ProtocolDefaults } from '../../../../wire/model/protocol-defaults.ts'
import type { AmqpDeclaration } from '../../../../wire/model/queue-settings.ts'
import type { RetentionLimits } from '../../../../wire/model/stream.ts'
import type { Heap } from '../../base/heap.ts'
import type { Timer } from '../../base/timers.ts'
import { CompactedMessages } from '../../stream/compacted.ts'
import type { Cursor } from '../../stream/cursor.ts'
import { type DelayedRange, DelayedSum, delayedRanges } from '../../stream/delayed-ranges.ts'
import { KeyDirectory } from '../../stream/key-directory.ts'
import { KeyOffsets } from '../../stream/key-offsets.ts'
import type { Partition } from '../../stream/partition.ts'
import type { AppliedPolicies } from '../policies/applied.ts'
import { StreamUsage } from '../usage/usage.ts'
import { type Due, timerFor } from './due.ts'
import type { Queue, RedisKey } from './queue.ts'

/** A stream's retention limits, which apply to each partition separately. Infinity means no limit. */
export type Retention = { readonly [Limit in keyof RetentionLimits]-?: number }

/** A stream's delayed messages for one clock (machine time or wall clock), with a timer for the earliest due time. */
export interface StreamDelay {
  readonly ranges: Heap<DelayedRange>
  readonly timer: Timer<Due>
}

/**
 * - `plain` keeps all messages until its retention removes them.
 * - `keyed` does so too. It has one partition, and indexes the last offset of each key.
 * - `store` has one partition, keeps only the last message of each key, and has its own limits on keys and bytes.
 * - `compacted` keeps only the last message of each key, as a compacted Kafka topic does. It may have any number of
 *   partitions. It is stored like a plain stream, or before machine version 6 like a store.
 */
export type StreamKind = 'plain' | 'keyed' | 'store' | 'compacted'

export class Stream {
  readonly id: number
  readonly name: string
  /** The user against whose quotas the stream counts. Empty if there is none. */
  readonly creator: string
  /**
   * Distinguishes the copies of a stream in clusters that were restored from the same backup. These copies have the
   * same id, but may use the same offsets for different messages. The epoch starts as the stream's creation time, and
   * changes with each restore.
   */
  epoch = 0
  /** The id of the cluster that created the stream, if it was restored from a backup. Otherwise empty. */
  origin = ''
  /** The retention as declared, without policies. Messages are removed according to `effectiveRetention`. */
  retention: Retention
  /** RabbitMQ's policies that apply to the stream. Undefined for most streams. */
  policies: AppliedPolicies | undefined
  /**
   * Names the settings that the stream got from its protocol's defaults, such as Kafka's default retention. A
   * declaration through another protocol may replace these settings. Undefined for stores, and for streams from before
   * machine version 6.
   */
  defaults: ProtocolDefaults | undefined
  /** The protocols whose clients have used the stream, as bits (commands/deletion/protocol-use.ts). */
  usedBy = 0
  /** A segment file grows up to this size. */
  segmentBytes = limits.segmentBytesMax
  /** Whether closed segments move to the bucket. It cannot be turned off. */
  offload = false
  /** Maps each bound topic pattern to the wall-clock time of its binding, or to 0 before machine version 7. */
  readonly bindings = new Map<string, number>()
  /**
   * The names of deleted streams whose records may have reached this stream through bindings. A user who is denied
   * `read` for such a stream may not read this stream either.
   */
  deletedSources: readonly string[] = []
  readonly partitions: Partition[] = []
  /** How many queues name this stream as their `deadLetter`. */
  deadLetterOf = 0
  /** The stream groups that read this stream, in the order of their ids. */
  readonly groups = new Set<StreamGroup>()
  /**
   * The stream's Redis consumer groups by name, in the order of their creation. The values have no type here, because
   * rules outside redis/ use only the names (see redis/state/redis.ts).
   */
  readonly redisGroups = new Map<string, unknown>()
  asKey: RedisKey | undefined
  kind: StreamKind = 'plain'
  /** The most keys that a keyed stream or a store may have. It is 0 for the other kinds. */
  maxKeys = 0
  keys: KeyOffsets | undefined
  /** The most bytes that a store may have. It is 0 for the other kinds. */
  maxBytes = 0
  readonly usage = new StreamUsage()
  /** The topic configuration that the Kafka adapter stores with the stream. The machine does not interpret it. */
  config = ''
  /**
   * After refusing one stored batch, the stream refuses all stored batches until this machine time. This keeps later
   * batches from overtaking the refused records, which the Kafka adapter sends again.
   */
  refusesStoredUntilMs = 0
  /** The arguments with which an AMQP client has created the stream. */
  amqp: AmqpDeclaration | undefined
  /** The timer for retention by age and for the expiry of values. For retention, it may fire up to a second late. */
  readonly ageCheck: Timer<Due>
  readonly delays: { readonly machine: StreamDelay; readonly wall: StreamDelay }
  delayed = 0
  readonly delayedSums = { keyed: new DelayedSum(), keyless: new DelayedSum() }

  get effectiveRetention(): Retention {
    return this.policies === undefined ? this.retention : this.policies.ofStream(this.retention).settings
  }

  /**
   * The messages, if the stream is a key-value store. Before machine version 6, a compacted stream also has this value,
   * with the messages of its first partition.
   */
  get compacted(): CompactedMessages | undefined {
    return this.partitions[0]?.compacted
  }

  constructor(id: number, name: string, creator: string, retention: Retention) {
    this.id = id
    this.name = name
    this.creator = creator
    this.retention = retention
    this.ageCheck = timerFor({ type: 'streamAge', stream: this }, id)
    const delayBy = (clock: keyof Stream['delays']) => {
      return { ranges: delayedRanges(), timer: timerFor({ type: 'streamDelay', stream: this, clock }, id) }
    }
    this.delays = { machine: delayBy('machine'), wall: delayBy('wall') }
  }
}

/**
 * Sets the limits of a stream that tracks its keys. With `maxBytes` above 0 the stream is a store, and is compacted.
 */
export function keepKeys(stream: Stream, maxKeys: number, maxBytes: number): void {
  stream.maxKeys = maxKeys
  stream.maxBytes = maxBytes
  stream.kind = maxBytes > 0 ? 'store' : 'keyed'
  if (maxBytes > 0) stream.partitions[0]!.compacted ??= new CompactedMessages()
  else stream.keys ??= new KeyOffsets()
  if (maxBytes > 0 && stream.name === VALUE_STORE) stream.compacted!.directory ??= new KeyDirectory()
}

/** A stream group: a queue that gets its messages from a stream (delivery/groups.ts). */
export interface StreamGroup {
  readonly queue: Queue
  readonly stream: Stream
  readonly cursor: Cursor
  /** The user who created the group, and who needs `read` for the stream to use it. Empty if there is none. */
  reader: string
}
