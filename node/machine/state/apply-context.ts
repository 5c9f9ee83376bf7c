/**
 * One entry that is being applied: its place in the log, the work that it may still do, and its effects so far. The
 * functions that apply the entry hand this object on. It ends with the entry, and is not part of the state.
 */
import type { DeathReason } from '../../../wire/frames/deliver.ts'
import type { Death } from '../backlog/message-metadata.ts'
import { joinedNumber, type MessageRun } from '../backlog/order-key.ts'
import {
  ASSIGNMENTS_PER_ENTRY_MAX,
  COMMAND_WORK_PER_ENTRY_MAX,
  DEAD_LETTER_ROUTING_PER_ENTRY_MAX,
  ROUTING_PER_ENTRY_MAX,
  WORK_PER_ENTRY_MAX,
} from '../base/constants.ts'
import { InvariantError } from '../base/invariant-error.ts'
import { mintId } from '../entry/entry.ts'
import type { Effect } from './effect.ts'
import type { Queue, State } from './state.ts'

/** The work of one entry, beside that of reading its frames. base/constants.ts has a bound for each kind. */
export type EntryWork = Readonly<
  Record<'background' | 'routing' | 'deadLetterRouting' | 'commands' | 'settles' | 'assignments', number>
>

export class Step {
  readonly state: State
  readonly index: number
  /** The number of the frame in the entry. -1 during the work before the first frame: unfinished work and timers. */
  frame = -1
  /** Number of messages that joined a queue in another way than by being published. */
  #joined = 0
  /** The last death in this entry. Messages that die together share it. */
  lastDeath: Death | undefined
  readonly effects: Effect[] = []
  /** How many messages became dead letters. Undefined while there is none, as in most entries. */
  deaths: Map<DeathReason, number> | undefined
  /** Work that is left for continuations and timers. May go below 0 by one unit. */
  work = WORK_PER_ENTRY_MAX
  /** Routes to queues that are left for publishes. May go below 0 by one run. */
  routing = ROUTING_PER_ENTRY_MAX
  /** The same for dead letters that are published again. */
  deadLetterRouting = DEAD_LETTER_ROUTING_PER_ENTRY_MAX
  readonly #walkedBefore: number
  /** Rows of open deliveries that settles have looked at. Each frame has its own bound for them. */
  settled = 0
  /** Deliveries that are left for this entry. */
  assignments = ASSIGNMENTS_PER_ENTRY_MAX
  /** Queues that got messages and may hold more than they are allowed to. Their oldest messages leave at the end of the entry. */
  readonly crowded = new Set<Queue>()
  /** Queues that got messages which leave at the end of the entry unless a consumer has them by then. Mostly undefined. */
  passed: Set<Queue> | undefined

  constructor(state: State, index: number) {
    this.state = state
    this.index = index
    this.#walkedBefore = state.walked
  }

  /** What commands may still walk through. May go below 0 by one command. */
  get commandWork(): number {
    return COMMAND_WORK_PER_ENTRY_MAX - (this.state.walked - this.#walkedBefore)
  }

  /** What the entry has used of each of its allowances. */
  get used(): EntryWork {
    return {
      background: WORK_PER_ENTRY_MAX - this.work,
      routing: ROUTING_PER_ENTRY_MAX - this.routing,
      deadLetterRouting: DEAD_LETTER_ROUTING_PER_ENTRY_MAX - this.deadLetterRouting,
      commands: COMMAND_WORK_PER_ENTRY_MAX - this.commandWork,
      settles: this.settled,
      assignments: ASSIGNMENTS_PER_ENTRY_MAX - this.assignments,
    }
  }

  /** Returns the id that the current frame makes. A frame can make one id of each kind. */
  mint(): number {
    if (this.frame < 0) throw new InvariantError('an id is minted outside of a frame')
    return mintId(this.index, this.frame)
  }

  /**
   * Returns the order key for `count` messages that join a queue now in another way than by being published. They stand
   * behind all messages that joined before. With a count of 0 it is the key that the next such message gets.
   */
  join(count: number): Pick<MessageRun, 'orderIndex' | 'orderNumber'> {
    const orderNumber = joinedNumber(this.frame, this.#joined)
    this.#joined += count
    return { orderIndex: this.index, orderNumber }
  }
}
