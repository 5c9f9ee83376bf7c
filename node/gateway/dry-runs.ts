/**
 * Answers the query `dryRun`, by which a client tries an import of definitions before it changes anything. The commands
 * may be too many for one frame, so the copy that they change lasts from one query to the next.
 */
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { DryRunResult, Query } from '../../wire/session-frames.ts'
import type { DryRun, Machine } from '../queue/index.ts'
import { nextTurn, TimeSlice } from '../turns.ts'
import type { ClientSession } from './client-session.ts'

/** Each copy has all queues and users, so a node keeps few. One more takes the place of the oldest. */
const DRY_RUNS_MAX = 8

interface OpenRun {
  /** Undefined while it is being made. */
  copy: DryRun | undefined
  /** Number of commands so far. */
  count: number
}

export class DryRuns {
  readonly #clock: Clock
  readonly #open = new Map<ClientSession, OpenRun>()
  /** Sessions whose runs end with their sockets. */
  readonly #watched = new WeakSet<ClientSession>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Rejects with Overloaded if other dry runs have displaced this one. A refused command ends it. */
  async answer(session: ClientSession, machine: Machine, { commands, offset }: Query): Promise<DryRunResult> {
    const user = session.user.name
    if (commands === undefined) {
      this.#open.delete(session)
      if (offset === undefined) await this.#begin(session, machine)
      return { user }
    }
    const run = this.#open.get(session)
    if (run?.copy === undefined || run.count !== offset) throw displaced()
    const slice = new TimeSlice(this.#clock)
    for (const [position, command] of commands.entries()) {
      if (slice.isOver) await this.#pause(slice, session, run)
      const refusal = run.copy.apply(command)
      run.count++
      if (refusal === undefined) continue
      this.#open.delete(session)
      return { user, refused: { position, code: refusal.code, message: refusal.message } }
    }
    return { user }
  }

  async #begin(session: ClientSession, machine: Machine): Promise<void> {
    const copying = machine.dryRun(session.attachment.session)
    if (copying === undefined || !session.socket.open) throw new MeshError('SessionLost', 'the session has ended')
    const [oldest] = this.#open.keys()
    if (this.#open.size >= DRY_RUNS_MAX) this.#open.delete(oldest!)
    const run: OpenRun = { copy: undefined, count: 0 }
    this.#open.set(session, run)
    if (!this.#watched.has(session)) session.socket.onClose(() => this.#open.delete(session))
    this.#watched.add(session)
    const slice = new TimeSlice(this.#clock)
    while (run.copy === undefined) {
      if (slice.isOver) await this.#pause(slice, session, run)
      run.copy = copying.next().value
    }
  }

  async #pause(slice: TimeSlice, session: ClientSession, run: OpenRun): Promise<void> {
    await nextTurn(this.#clock)
    if (this.#open.get(session) !== run) throw displaced()
    slice.begin()
  }
}

function displaced(): MeshError {
  return new MeshError('Overloaded', 'the node no longer has this check of definitions, so nothing was imported')
}
