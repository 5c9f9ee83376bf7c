/**
 * A state that is being restored, and the lookup tables that its sections share. The order of the sections ensures that
 * a row refers only to earlier rows. Sums, timer heaps and memberships are derived from the rows.
 *
 * No partial state is returned: the first inconsistency throws a CheckpointFormatError.
 */

import type { PatternRight } from '../../../wire/model/permissions/types.ts'
import type { Burst } from '../base/rate-limiter.ts'
import { LiveEntrySet } from '../entry/live-messages.ts'
import type { BootState, Consumer, Queue, Session, State, Stream } from '../state/state.ts'
import type { StoredUser } from '../state/users.ts'
import { ValueReader } from './values.ts'

type Patterns = { [R in PatternRight]?: string[] }

/** A user that is being restored. Its permission patterns are collected here until all rows are read. */
export interface RestoredUser {
  readonly user: StoredUser
  readonly rights: Patterns
  readonly denied: Patterns
}

export class Restoration {
  readonly state: State
  readonly references = new LiveEntrySet()
  group = 0
  /** The restored boots and users in stored order, since later sections refer to them by row number. */
  readonly boots: BootState[] = []
  readonly users: RestoredUser[] = []
  /** The restored objects by id, including those that have ended but are still the subject of deferred work. */
  readonly sessions = new Map<number, Session>()
  readonly queues = new Map<number, Queue>()
  readonly consumers = new Map<number, Consumer>()
  readonly streams = new Map<number, Stream>()
  /** The names of the users that own sessions, by session id. */
  readonly sessionUsers = new Map<number, string>()
  /**
   * For each queue, the recent deliveries of its rate limiters. The queue's own limiter has the number 0, and the
   * limiter of its nth key has the number n. `count` is the next unused number.
   */
  readonly bursts = new Map<Queue, { count: number; readonly byNumber: Map<number, Burst[]> }>()
  /** The stored times of each stream's timers for delayed messages. They are set after the messages are restored. */
  readonly delayTimers = new Map<Stream, Readonly<Record<keyof Stream['delays'], number>>>()
  /** Holds the decoded in-memory (resident) Redis values until the section with their keys is read. */
  readonly values = new ValueReader()
  /** The number of messages that were restored into queues. */
  copies = 0

  constructor(emptyState: State) {
    this.state = emptyState
  }
}
