/**
 * Visits each session twice in a heartbeat interval. Sessions form small groups whose timers are spread over that time,
 * so that no event-loop turn writes to all sockets. A node with few clients has one timer.
 */
import { every, type NodeClock } from '../base/clock.ts'
import { WRITE_BYTES, type WriteScheduler } from '../base/write-scheduler.ts'

const GROUP_SIZE = 64
/** Multiples of the golden ratio are spread evenly between 0 and 1, however many there are. */
const PHASE_STEP = (Math.sqrt(5) - 1) / 2

interface Group<Session> {
  readonly sessions: Set<Session>
  readonly stop: () => void
}

export class Heartbeats<Session> {
  readonly #clock: NodeClock
  readonly #periodMs: number
  readonly #writes: WriteScheduler
  readonly #visit: (session: Session) => void
  readonly #withRoom = new Set<Group<Session>>()
  #created = 0

  constructor(clock: NodeClock, intervalMs: number, writes: WriteScheduler, visit: (session: Session) => void) {
    this.#clock = clock
    this.#periodMs = intervalMs / 2
    this.#writes = writes
    this.#visit = visit
  }

  /** Returns the function that removes the session. A group's timer ends with its last session. */
  add(session: Session): () => void {
    const [group = this.#newGroup()] = this.#withRoom
    group.sessions.add(session)
    if (group.sessions.size < GROUP_SIZE) this.#withRoom.add(group)
    else this.#withRoom.delete(group)
    return () => {
      group.sessions.delete(session)
      if (group.sessions.size > 0) return void this.#withRoom.add(group)
      this.#withRoom.delete(group)
      group.stop()
    }
  }

  #newGroup(): Group<Session> {
    const sessions = new Set<Session>()
    const visitAll = () => {
      for (const session of sessions) this.#visit(session)
      this.#writes.spend(sessions.size * WRITE_BYTES)
    }
    const phaseMs = Math.floor(((this.#created++ * PHASE_STEP) % 1) * this.#periodMs)
    return { sessions, stop: every(this.#clock, this.#periodMs, () => this.#writes.whenRoomFirst(visitAll), phaseMs) }
  }
}
