/**
 * The context for applying one entry: its log index, its remaining work budgets, and its effects so far. It is passed
 * to all functions that apply the entry. It is discarded afterwards, and is not part of the state.
 */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { DeadLetterRecord } from '../backlog/message-metadata.ts'
import { enqueuedNumber, type MessageRange } from '../backlog/order-key.ts'
import {
  ASSIGNMENTS_PER_ENTRY_MAX,
  COMMAND_WORK_PER_ENTRY_MAX,
  DEAD_LETTER_ROUTING_PER_ENTRY_MAX,
  MATCHING_WORK_PER_ENTRY_MAX,
  POLICY_WORK_PER_ENTRY_MAX,
  REFILL_WORK_PER_ENTRY_MAX,
  ROUTING_PER_ENTRY_MAX,
  WORK_PER_ENTRY_MAX,
} from '../base/constants.ts'
import { InvariantError } from '../base/invariant-error.ts'
import { generateId } from '../entry/entry.ts'
import type { IdHolder } from './dedup/job-ids.ts'
import type { Effect } from './effect.ts'
import type { Due, Queue, State, Stream, StreamGroup } from './state.ts'

/**
 * The work that one entry has done, by kind, apart from reading its frames. base/constants.ts has a limit for each
 * kind.
 */
export type EntryWork = Readonly<
  Record<
    'background' | 'routing' | 'deadLetterRouting' | 'commands' | 'settles' | 'assignments' | 'refills' | 'matching',
    number
  >
>

export type DueOf<T extends Due['type']> = Due & { readonly type: T }

/**
 * The function that handles each kind of timer. It returns the units of work that it did, which count against the
 * entry's budget. A handler that can continue in a later entry stops after `most` units.
 */
export type TimerRules = { readonly [T in Due['type']]: (context: ApplyContext, due: DueOf<T>, most: number) => number }

interface Receipt {
  readonly frame: number
  readonly stream: Stream
  readonly first: number
  readonly result: { readonly partition: number; readonly offset: number; count: number }
}

export class ApplyContext {
  readonly state: State
  readonly index: number
  /**
   * The number, within the entry, of the frame that is being applied. -1 during the deferred work and timers that run
   * before the first frame.
   */
  frame = -1
  /**
   * Counts the messages that this entry has enqueued other than by a publish, such as dead letters. Their order keys
   * are derived from this counter.
   */
  #enqueued = 0
  /** The entry's latest dead-letter record. Messages that are dead-lettered together reuse this object. */
  lastRecord: DeadLetterRecord | undefined
  readonly effects: Effect[] = []
  /** Effects of the current command that are sent after its outcome, since the client needs the outcome to use them. */
  afterOutcome: readonly Effect[] | undefined
  /** How many messages this entry has dead-lettered, by reason. Undefined while there is none, as in most entries. */
  deaths: Map<DeathReason, number> | undefined
  /** The number of dead letters that were deleted because the customer who received them has too many, by customer. */
  deletedDeadLetters: Map<string, number> | undefined
  /** The entry's remaining work budget for deferred work and timers. The last step may overdraw it. */
  work = WORK_PER_ENTRY_MAX
  /** The entry's remaining work budget for routing publishes. The last range of messages may overdraw it. */
  routing = ROUTING_PER_ENTRY_MAX
  /** Remaining routing budget for republished dead letters. */
  deadLetterRouting = DEAD_LETTER_ROUTING_PER_ENTRY_MAX
  /** The entry's remaining work budget for updating the policies of queues, streams and exchanges. */
  policyWork: number = POLICY_WORK_PER_ENTRY_MAX
  readonly #workUnitsBefore: number
  /**
   * How many unacked deliveries the entry's settle frames have scanned. This is a measurement and not a budget, since
   * scanning is limited per frame.
   */
  settled = 0
  /** Number of deliveries that this entry may still dispatch. */
  assignments = ASSIGNMENTS_PER_ENTRY_MAX
  /** The entry's remaining work budget for refilling stream groups. The last refill may overdraw it. */
  refills = REFILL_WORK_PER_ENTRY_MAX
  /**
   * The entry's remaining work budget for matching unread messages against the topic patterns of stream groups. The
   * last check may overdraw it.
   */
  matching = MATCHING_WORK_PER_ENTRY_MAX
  /**
   * The queues that may exceed their length limits. They drop their oldest messages at the end of the entry. Each queue
   * maps to the work units that one dropped message costs. If an enqueue has caused the excess, the cost is only 1, so
   * that dropping keeps up with publishers.
   */
  readonly overLimit = new Map<Queue, number>()
  /**
   * The replies to this entry's Redis pushes, by list. A reply has the list's new length, which is corrected if the
   * length limit drops messages later in the entry.
   */
  pushReplies: Map<Queue, { length: number }[]> | undefined
  /**
   * Queues that got messages with a TTL of 0, which expire unless this entry delivers them. Undefined if there are
   * none.
   */
  zeroTtlQueues: Set<Queue> | undefined
  /**
   * The debounced jobs that the current frame or the timers have made ready behind superseded jobs, with their queues
   * (delivery/superseded.ts). Undefined if there are none.
   */
  readySuccessors: Map<IdHolder, Queue> | undefined
  /**
   * The messages of the current frame that full queues have rejected, and that become dead letters at the end of the
   * frame. Undefined if there are none.
   */
  refused: { readonly queue: Queue; readonly range: MessageRange }[] | undefined
  /**
   * The latest outcome that reports the stream offsets of appended messages to their publisher. The frame's next
   * messages may extend this outcome instead of adding another (apply/receipts.ts).
   */
  receipt: Receipt | undefined
  /**
   * How many extra object ids this entry can still generate. Timers need extra ids, as do frames that create several
   * objects. An id consists of the entry's index and a frame number, so each unused frame number gives one extra id.
   */
  spareIds = 0
  #extraIds = 0
  #unsealed: Map<Stream, Set<number>> | undefined
  #changedStreams: Set<Stream> | undefined
  /**
   * Stream groups that have delivered a moved-back message to an SQS receive. They are refilled from their streams, so
   * that newer messages can overtake it.
   */
  retryingGroups: Set<StreamGroup> | undefined
  #dispatchedGroups: Set<StreamGroup> | undefined
  #backfillsDue: Set<StreamGroup> | undefined

  constructor(state: State, index: number) {
    this.state = state
    this.index = index
    this.#workUnitsBefore = state.workUnits
  }

  /** The entry's remaining work budget for clients' commands. The last command may overdraw it. */
  get commandWork(): number {
    return COMMAND_WORK_PER_ENTRY_MAX - (this.state.workUnits - this.#workUnitsBefore)
  }

  get used(): EntryWork {
    return {
      background: WORK_PER_ENTRY_MAX - this.work,
      routing: ROUTING_PER_ENTRY_MAX - this.routing,
      deadLetterRouting: DEAD_LETTER_ROUTING_PER_ENTRY_MAX - this.deadLetterRouting,
      commands: COMMAND_WORK_PER_ENTRY_MAX - this.commandWork,
      settles: this.settled,
      assignments: ASSIGNMENTS_PER_ENTRY_MAX - this.assignments,
      refills: REFILL_WORK_PER_ENTRY_MAX - this.refills,
      matching: MATCHING_WORK_PER_ENTRY_MAX - this.matching,
    }
  }

  get changedStreams(): Iterable<Stream> {
    return this.#changedStreams ?? []
  }

  /** Marks a stream group after a dispatch, seek or backfill, since it may need a refill at the end of this entry. */
  markDispatched(group: StreamGroup): void {
    this.#dispatchedGroups ??= new Set()
    this.#dispatchedGroups.add(group)
  }

  takeDispatchedGroups(): StreamGroup[] {
    const groups = [...(this.#dispatchedGroups ?? [])]
    this.#dispatchedGroups = undefined
    return groups
  }

  /** Makes the leader check after this entry whether the stream group needs a backfill from segment files. */
  markBackfillDue(group: StreamGroup): void {
    this.#backfillsDue ??= new Set()
    if (this.#backfillsDue.has(group)) return
    this.#backfillsDue.add(group)
    this.effects.push({ type: 'backfillDue', queue: group.queue.id })
  }

  /** Wakes the readers of the stream after this entry. */
  markChanged(stream: Stream): void {
    this.#changedStreams ??= new Set()
    if (this.#changedStreams.has(stream)) return
    this.#changedStreams.add(stream)
    this.effects.push({ type: 'streamChanged', stream: stream.name })
  }

  /** Returns the id for an object that the current frame creates. A frame can create one object of each kind. */
  generateId(): number {
    if (this.frame < 0) throw new InvariantError('an id is generated outside of a frame')
    return generateId(this.index, this.frame + this.#extraIds)
  }

  /**
   * Advances the id that `generateId` returns, so that the current frame can create another object of the same kind.
   * Each call uses one of the entry's `spareIds`. Ids still increase in log order.
   */
  nextId(): void {
    if (--this.spareIds < 0) throw new InvariantError('an entry has no more ids')
    this.#extraIds++
  }

  /**
   * Returns an extra object id, for a timer or for a frame that creates several objects. The caller must check first
   * that `spareIds` is above 0.
   */
  takeSpareId(): number {
    const id = generateId(this.index, Math.max(0, this.frame) + this.#extraIds)
    this.nextId()
    return id
  }

  /**
   * Records that the partition has grown while sealing was disabled (`State.maySeal`), so that its tail is sealed later
   * if it has become large enough.
   */
  markUnsealed(stream: Stream, partition: number): void {
    this.#unsealed ??= new Map()
    this.#unsealed.set(stream, (this.#unsealed.get(stream) ?? new Set<number>()).add(partition))
  }

  takeUnsealed(): (readonly [Stream, number])[] {
    const all = [...(this.#unsealed ?? [])]
    this.#unsealed = undefined
    return all.flatMap(([stream, partitions]) => Array.from(partitions, (partition) => [stream, partition] as const))
  }

  /**
   * Reserves order keys at the end of the queue order, and returns the first key. It is for `count` messages that are
   * enqueued other than by a publish, such as dead letters. With a `count` of 0, it only returns the next free key.
   */
  nextOrderKey(count: number): Pick<MessageRange, 'orderIndex' | 'orderNumber'> {
    const orderNumber = enqueuedNumber(this.frame, this.#enqueued)
    this.#enqueued += count
    return { orderIndex: this.index, orderNumber }
  }
}
