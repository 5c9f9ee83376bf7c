/** The state of a queue. Its waiting messages are in its `Backlog`, and those in flight with its consumers. */
import type { ProtocolDefaults } from '../../../../wire/model/protocol-defaults.ts'
import type { ChangeableSettings, StoredQueueSettings } from '../../../../wire/model/queue-settings.ts'
import type { ListEnd } from '../../../../wire/redis/operations.ts'
import { Backlog } from '../../backlog/backlog.ts'
import type { RateLimiter } from '../../base/rate-limiter.ts'
import type { Timer } from '../../base/timers.ts'
import type { JobSet } from '../../flows/table.ts'
import type { JobIds } from '../dedup/job-ids.ts'
import type { AppliedPolicies } from '../policies/applied.ts'
import type { QueueResults } from '../results.ts'
import type { SqsReceives } from '../sqs-receives.ts'
import type { Consumer } from './consumer.ts'
import { type Due, timerFor } from './due.ts'
import type { Session } from './session.ts'
import type { StreamGroup } from './stream.ts'

/** The Redis state of a queue or stream, as far as code outside redis/ needs it. See redis/state/key-state.ts. */
export interface RedisKey {
  /** Fires when the key's TTL ends. */
  readonly expiry: Timer<Due>
  /**
   * Whether the last pop from the queue's front moved its message to another list, as LMOVE does. If so, the list is
   * kept longer once it is empty, because the client may push the message back.
   */
  readonly wasPopAMove: boolean
  /** Whether a Redis value with the same name hides the queue or stream. */
  readonly sharesName: boolean
  /**
   * After an XADD, the stream counts as used by Redis until this machine time. Changes that would make the stream
   * unusable for Redis are refused until then.
   */
  readonly activeUntilMs: number
}

export type DispatchPolicy = Pick<ChangeableSettings, 'perKey' | 'rate' | 'singleActive'>

export class Queue {
  readonly id: number
  readonly name: string
  durable: boolean
  owner: Session | undefined
  /** The user against whose quota the queue counts. Empty if there is none. */
  creator = ''
  /**
   * If the queue is used as a Redis list: which end of the list (left or right) is the back of the queue, where new
   * messages join.
   */
  pushedAt: ListEnd | undefined
  asKey: RedisKey | undefined
  /**
   * True if a Redis push has created the queue and nobody has declared it. It is then deleted when it is empty and
   * unused.
   */
  isTransient = false
  /** Set if the queue is a stream group, which gets its messages from a stream. */
  group: StreamGroup | undefined
  /**
   * The settings that applications have declared. `settingOf` returns the effective ones. Only `changeSettings` writes
   * this field.
   */
  settings: StoredQueueSettings = {}
  /** RabbitMQ's policies that apply to the queue. Undefined for most queues. */
  policies: AppliedPolicies | undefined
  /**
   * Names the settings that the queue got from its protocol's defaults. A declaration through another protocol may
   * replace these settings (commands/defaults.ts).
   */
  defaults: ProtocolDefaults | undefined
  /** The protocols whose clients have used the queue, as bits (commands/deletion/protocol-use.ts). */
  usedBy = 0
  /**
   * The user who set the declared `deadLetter`, and with whose permissions dead letters go there. Empty if there is
   * none.
   */
  deadLetterAuthor = ''
  /** How many queues name this one as their `deadLetter`. */
  deadLetterOf = 0
  /**
   * True if the queue existed without `perKey` at the upgrade to machine version 6. SQS receives then still get the
   * messages of each key in order, as they did before the upgrade.
   */
  predatesUnorderedReceives = false
  exclusiveConsumers = 0
  readonly bindings = new Set<string>()
  /**
   * The names of deleted streams whose records may have reached this queue through bindings. A user who is denied
   * `read` for such a stream may not read the queue until it is purged.
   */
  deletedSources: readonly string[] = []
  readonly consumers = new Map<number, Consumer>()
  receives = 0
  /** Indexes of the queue's SQS receives, both waiting and holding messages. Undefined until the first SQS receive. */
  sqsReceives: SqsReceives<Consumer> | undefined
  /** The queue's messages that are not in flight. */
  readonly backlog = new Backlog()
  /** The consumer with credit and priority 0 whose turn in the round robin is next. Only consumer-ring.ts writes it. */
  ring: Consumer | undefined
  /**
   * The next consumer in the round robin of each consumer priority other than 0, highest priority first. Undefined for
   * most queues.
   */
  otherRings: Consumer[] | undefined
  /**
   * The consumer that will get the next possible poison message. Such a message is delivered alone, so this consumer is
   * left out of the round robin until it has settled all its deliveries.
   */
  reserved: Consumer | undefined
  /** With `singleActive`, the only consumer that gets messages. If it has ended, the next consumer succeeds it. */
  active: Consumer | undefined
  /**
   * The cached settings `perKey`, `rate` and `singleActive`. Undefined for most queues. Only `applyPolicy` writes it.
   */
  policy: DispatchPolicy | undefined
  /**
   * Enforces the queue's setting `rate`. Undefined if there is no such setting, or if no recent delivery still counts
   * against the rate.
   */
  limiter: RateLimiter | undefined
  unsettled = 0
  /**
   * How many of the queue's consumers have unacked deliveries that wait to be requeued. Dispatch pauses until it is 0.
   */
  returning = 0
  deleted = false
  /** Whether the queue is waiting in `State.dirtyQueues` for its ready messages to be dispatched. */
  isDirty = false
  /** The timer that fires when the first delayed message is due. */
  readonly release: Timer<Due>
  /** The timer that removes expired messages. It fires no later than the next expiry of a message's TTL. */
  readonly expiry: Timer<Due>
  /**
   * The machine time since which the queue has continuously had a TTL for its messages. Infinity if it has none. Only
   * `applyTtl` writes this field.
   */
  ttlSinceMs = Number.POSITIVE_INFINITY
  /** The timer that drops the oldest messages while the queue exceeds its length limits. */
  readonly overflow: Timer<Due>
  isPaused = false
  /** The timer that ends a pause of limited duration. */
  readonly resumption: Timer<Due>
  /** The timer that fires when a rate limiter of the queue or of one of its keys must be checked. */
  readonly throttle: Timer<Due>
  /** The timer that fires when the wall clock reaches the time of the first scheduled message. */
  readonly schedule: Timer<Due>
  /** The timer that fires when the queue has been unused for its `expiresMs`. */
  readonly idleExpiry: Timer<Due>
  /**
   * For a customer's private queue: it had a backlog at the machine time `backlogMs`, which is worked off once `settled`
   * reaches `backlogEnd`. Only lifecycle/slow-consumers.ts uses these fields.
   */
  backlogMs = Number.POSITIVE_INFINITY
  backlogEnd = 0
  published = 0
  delivered = 0
  settled = 0
  redelivered = 0
  /**
   * The total size and count of the messages whose individual sizes are not stored, for their average
   * (size-estimate.ts). Both totals restart after the queue was empty.
   */
  unsizedBytes = 0
  unsizedCount = 0
  deadLettered = 0
  /**
   * Counts the deliveries that ended without an acknowledgement, for the node's statistics. The counter is not
   * replicated state: no rule reads it, and it restarts at 0 when a checkpoint is restored. So only the difference
   * between two readings is meaningful.
   */
  failedDeliveries = 0
  /** Undefined if the queue has no stored results. Only delivery/results.ts writes this field. */
  results: QueueResults<Queue, Due> | undefined
  /** The jobs of flows whose messages are in the queue, in an arbitrary order. Undefined if there are none. */
  flowJobs: JobSet<Queue> | undefined
  /** The dedup ids that the queue's unique and debounced jobs hold. Undefined if there are none. */
  jobIds: JobIds | undefined

  /** The declared settings, combined with the queue's policies. Overrides are not included. */
  get settingsWithPolicies(): StoredQueueSettings {
    const { policies, settings } = this
    return policies === undefined ? settings : policies.ofQueue(settings, this.owner !== undefined).settings
  }

  /** Number of messages in the queue: ready, delayed, blocked, or delivered and not settled. */
  get length(): number {
    return this.backlog.length + this.unsettled
  }

  constructor(id: number, name: string, durable: boolean, owner: Session | undefined) {
    this.id = id
    this.name = name
    this.durable = durable
    this.owner = owner
    this.release = timerFor({ type: 'release', queue: this }, id)
    this.expiry = timerFor({ type: 'expiry', queue: this }, id)
    this.overflow = timerFor({ type: 'overflow', queue: this }, id)
    this.resumption = timerFor({ type: 'resumption', queue: this }, id)
    this.throttle = timerFor({ type: 'throttle', queue: this }, id)
    this.schedule = timerFor({ type: 'schedule', queue: this }, id)
    this.idleExpiry = timerFor({ type: 'idleExpiry', queue: this }, id)
  }
}

/** Exclusive and non-durable queues are deleted automatically. */
export function isPermanent({ durable, owner }: Queue): boolean {
  return durable && owner === undefined
}
