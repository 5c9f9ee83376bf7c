/**
 * Answers the query `dryRun`, with which a client validates an import of definitions before it changes anything. The
 * commands may not fit into one frame, so the state copy that they change is kept between queries.
 */
import type { Clock } from '../../../raft/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { DryRunResult, QueryRequest } from '../../../wire/frames/queries.ts'
import { nextTurn, TimeSlice } from '../../base/time-slice.ts'
import type { DryRun, Machine } from '../../machine/index.ts'
import type { ClientSession } from '../client-session.ts'
import type { Members } from './listings.ts'
import { FOLLOWED } from './use.ts'

/**
 * Limits the memory of all dry runs on a node, counted as the queues, bindings and users in their copies of the state,
 * plus the commands applied to them. Above the limit the oldest dry runs are evicted, those of admins last. A single
 * dry run is bounded only by the limits of the cluster.
 */
const ROWS_MAX = 200_000
/** The fixed amount that each dry run counts toward the memory limit `ROWS_MAX`, even if its state copy is empty. */
const BASE_ROWS = 100

interface OpenRun {
  /** The copy of the state to which the commands are applied. Undefined while the state is still being copied. */
  copy: DryRun | undefined
  count: number
  rows: number
}

export class DryRuns {
  readonly #clock: Clock
  readonly #open = new Map<ClientSession, OpenRun>()
  /** The sessions that already have a listener which ends their dry run when the socket closes. */
  readonly #watched = new WeakSet<ClientSession>()
  readonly #rowsMax: number
  #rows = 0

  constructor(clock: Clock, rowsMax = ROWS_MAX) {
    this.#clock = clock
    this.#rowsMax = rowsMax
  }

  /**
   * Answers one query of a dry run, which tries commands on a copy of the state. A query with `commands` applies them,
   * and the first rejected command ends the dry run. A query without `commands` ends the session's dry run. If it has
   * no `offset` either, it also begins a new dry run. Rejects with Overloaded if the dry run was evicted to make room
   * for others.
   */
  async answer(
    session: ClientSession,
    machine: Machine,
    { commands, offset }: QueryRequest<'dryRun'>,
    members?: Members,
  ): Promise<DryRunResult> {
    const user = session.user.name
    if (commands === undefined) {
      const ended = this.#open.get(session)?.copy
      this.#end(session)
      if (offset === undefined) await this.#begin(session, machine)
      else if (ended !== undefined) await checkPruned(ended, members)
      const { identity, proof = '' } = session.user
      const rules =
        identity && machine.users.trusting(identity).flatMap((each) => (each.user === user ? each.rule : []))
      return { user, ...(session.may('admin') && { logins: rules ?? [proof] }) }
    }
    const run = this.#open.get(session)
    if (run?.copy === undefined || run.count !== offset) throw displaced()
    const slice = new TimeSlice(this.#clock)
    for (const [position, command] of commands.entries()) {
      if (slice.isOver) await this.#pause(slice, session, run)
      this.#grow(session, run, 1)
      const refusal = run.copy.apply(command)
      run.count++
      if (refusal === undefined) continue
      this.#end(session)
      return { user, refused: { position, code: refusal.code, message: refusal.message } }
    }
    return { user }
  }

  async #begin(session: ClientSession, machine: Machine): Promise<void> {
    const copying = machine.dryRun(session.attachment.session)
    if (copying === undefined || !session.socket.open) throw new MeshError('SessionLost', 'the session has ended')
    const run: OpenRun = { copy: undefined, count: 0, rows: 0 }
    this.#open.set(session, run)
    if (!this.#watched.has(session)) session.socket.onClose(() => this.#end(session))
    this.#watched.add(session)
    this.#grow(session, run, BASE_ROWS)
    const slice = new TimeSlice(this.#clock)
    while (run.copy === undefined) {
      if (slice.isOver) await this.#pause(slice, session, run)
      this.#grow(session, run, 1)
      run.copy = copying.next().value
    }
  }

  /** Evicts dry runs while their total is above the memory limit. Throws Overloaded if this dry run is evicted. */
  #grow(session: ClientSession, run: OpenRun, rows: number): void {
    run.rows += rows
    this.#rows += rows
    while (this.#rows > this.#rowsMax && this.#open.size > 1) {
      const oldestFirst = [...this.#open.keys()]
      this.#end(oldestFirst.find((each) => !each.may('admin')) ?? oldestFirst[0]!)
    }
    if (this.#open.get(session) !== run) throw displaced()
  }

  #end(session: ClientSession): void {
    this.#rows -= this.#open.get(session)?.rows ?? 0
    this.#open.delete(session)
  }

  async #pause(slice: TimeSlice, session: ClientSession, run: OpenRun): Promise<void> {
    await nextTurn(this.#clock)
    if (this.#open.get(session) !== run) throw displaced()
    slice.begin()
  }
}

/** Rejects if an object that the dry run has pruned is in use in a way that its commands could not tell. */
async function checkPruned(run: DryRun, members: Members | undefined): Promise<void> {
  const { prunedStreams } = run
  const [followed] = (prunedStreams.size > 0 && (await members?.followed([...prunedStreams.keys()]))) || []
  const problem =
    followed === undefined ? run.danglingRoute() : `the stream '${prunedStreams.get(followed)}' is in use: ${FOLLOWED}`
  if (problem !== undefined) throw new MeshError('Precondition', `nothing was imported: ${problem}`)
}

function displaced(): MeshError {
  return new MeshError('Overloaded', 'the node no longer has this check of definitions, so nothing was imported')
}
