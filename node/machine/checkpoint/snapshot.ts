/**
 * The view of the state from which the sections of a checkpoint are copied. A snapshot copies the rows of tables, and
 * shares the lists of messages and deliveries with the machine, so its cost does not depend on the length of a backlog.
 *
 * Derived data is not copied: sums, caches, timer heaps and memberships. Every order that affects behavior is
 * kept (trap 31): that of boots, opened sessions, attachments, consumers in their round robin, deferred work, and
 * queues that wait for dispatch. Maps keyed by generated ids are in id order anyway.
 */

import type { UnkeyedSnapshot } from '../backlog/backlog-snapshot.ts'
import { LiveMessages } from '../entry/live-messages.ts'
import { type BootState, type Consumer, type Queue, type Session, type State, workSubjects } from '../state/state.ts'
import { SnapshotSteps, type Snapshotting } from './snapshot-steps.ts'

/**
 * Gives the checkpoint sections access to the state and to lists of its objects. The lists also include ended or
 * deleted objects that deferred work still refers to.
 */
export class Snapshot {
  readonly state: State
  readonly group: number
  /** The messages in the log that the checkpoint refers to, which compaction must keep. Filled during encoding. */
  readonly references = new LiveMessages()
  readonly steps = new SnapshotSteps()
  readonly boots: readonly BootState[]
  readonly sessions: readonly Session[]
  readonly queues: readonly Queue[]
  readonly consumers: readonly Consumer[]
  /**
   * The backlogs that have messages, by queue id. Several sections share them, and `snapshotBacklogs` fills them in.
   */
  readonly backlogs = new Map<number, UnkeyedSnapshot>()

  constructor(state: State, group: number) {
    this.state = state
    this.group = group
    const consumers = new Set<Consumer>()
    const queues = new Set<Queue>()
    const sessions = new Set<Session>()
    const boots = new Set(state.boots.values())
    const subjects = { consumer: consumers, queue: queues, session: sessions, boot: boots }
    // Deferred work may refer to objects that are no longer in the state's maps, so add those objects too. This covers
    // every deleted queue that still has consumers.
    for (const { type, about } of state.work) (subjects[workSubjects[type]] as Set<typeof about>).add(about)
    for (const queue of state.dirtyQueues) queues.add(queue)
    for (const { session, queue } of consumers) {
      queues.add(queue)
      sessions.add(session)
    }
    this.boots = [...boots]
    this.consumers = [...state.consumers.values(), ...byId(consumers, ({ ended }) => ended)]
    this.queues = [...state.queues.values(), ...byId(queues, ({ deleted }) => deleted)]
    this.sessions = [...state.sessions.values(), ...byId(sessions, ({ id }) => !state.sessions.has(id))]
  }

  *snapshotBacklogs(): Snapshotting<void> {
    for (const { id, backlog } of this.queues) {
      if (backlog.length > 0) this.backlogs.set(id, backlog.snapshotUnkeyed())
      if (this.steps.count()) yield* this.steps.pause()
    }
  }
}

function byId<T extends { readonly id: number }>(items: Iterable<T>, isGone: (item: T) => boolean): T[] {
  return [...items].filter(isGone).sort((a, b) => a.id - b.id)
}
