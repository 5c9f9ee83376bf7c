/**
 * Answers the query `dryRun`, with which a client validates an import of definitions before it changes anything. The
 * commands may not fit into one frame, so the state copy that they change is kept between queries.
 */
import type { Clock } from '../../../raft/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { DryRunResult, QueryRequest } from '../../../wire/frames/queries.ts'
import { nextTurn, TimeSlice } from '../../base/time-slice.ts'
import type { DryRun, Machine } from '../../machine/index.ts'
import type { Expendable, HeapWatch } from '../../memory/heap-watch.ts'
import type { ClientSession } from '../client-session.ts'
import type { Members } from './listings.ts'

const MIB = 1024 * 1024
/** The memory of all dry runs on a node that does not measure its heap. */
const BYTES_MAX = 512 * MIB
/** What a dry run takes even if its copy is empty. */
const BASE_BYTES = 64 * 1024
/** What each step of the beginning takes, which copies a user or an exchange. */
const STEP_BYTES = 1_500
/** A dry run whose client sends nothing for this long is ended. */
const IDLE_MS = 60_000

type Heap = Pick<HeapWatch, 'expendable' | 'expendableBytesMax'>

interface OpenRun {
  /** Undefined while the dry run begins. */
  copy: DryRun | undefined
  /** The number of applied commands. Undefined while a query is being answered. */
  count: number | undefined
  bytes: number
  cancelTimer: () => void
  /** Why the node has ended the dry run. */
  failure?: MeshError
}

export class DryRuns implements Expendable {
  /** An estimate of the heap that all dry runs take. */
  bytes = 0
  readonly #clock: Clock
  readonly #heap: Heap | undefined
  readonly #open = new Map<ClientSession, OpenRun>()
  /** The sessions that already have a listener which ends their dry run when the socket closes. */
  readonly #watched = new WeakSet<ClientSession>()

  constructor(clock: Clock, heap?: Heap) {
    this.#clock = clock
    this.#heap = heap
    if (heap !== undefined) heap.expendable = this
  }

  /**
   * Answers one query of a dry run, which tries commands on a copy of the state. A query with `commands` applies them,
   * and the first rejected command ends the dry run. A query without `commands` ends the session's dry run. If it has
   * no `offset` either, it also begins a new dry run. Rejects with Overloaded if the dry run was evicted to make room
   * for others, and with LimitExceeded if it does not fit into the heap alone.
   */
  async answer(
    session: ClientSession,
    machine: Machine,
    { commands, offset }: QueryRequest<'dryRun'>,
    members?: Members,
  ): Promise<DryRunResult> {
    const user = session.user.name
    if (commands === undefined) {
      const open = this.#open.get(session)
      this.#end(session)
      if (offset === undefined) await this.#begin(session, machine)
      // An offset above 0 asks for the last checks, which must not pass only because the dry run is gone.
      else if (offset > 0 && open?.count !== offset) throw displaced()
      else if (offset > 0) await checkPruned(open!.copy!, members)
      const { identity, proof = '' } = session.user
      const rules =
        identity && machine.users.trusting(identity).flatMap((each) => (each.user === user ? each.rule : []))
      return { user, ...(session.may('admin') && { logins: rules ?? [proof] }) }
    }
    const run = this.#open.get(session)
    if (run?.copy === undefined || run.count === undefined || run.count !== offset) throw displaced()
    const refused = await this.#advance(session, run, applyAll(run.copy, commands), offset + commands.length)
    if (refused !== undefined) this.#end(session)
    return { user, ...(refused && { refused }) }
  }

  /** Ends the oldest dry runs, those of admins last, until the others fit into the heap. */
  shrink(): void {
    const bytesMax = this.#heap?.expendableBytesMax ?? BYTES_MAX
    while (this.bytes > bytesMax) {
      const oldestFirst = [...this.#open.keys()]
      const session = oldestFirst.find((each) => !each.may('admin')) ?? oldestFirst[0]!
      const run = this.#open.get(session)!
      if (run.bytes > bytesMax) run.failure = tooLarge(bytesMax)
      this.#end(session)
    }
  }

  async #begin(session: ClientSession, machine: Machine): Promise<void> {
    const copying = machine.dryRun(session.attachment.session)
    if (copying === undefined || !session.socket.open) throw new MeshError('SessionLost', 'the session has ended')
    const run: OpenRun = { copy: undefined, count: undefined, bytes: 0, cancelTimer() {} }
    this.#open.set(session, run)
    if (!this.#watched.has(session)) session.socket.onClose(() => this.#end(session))
    this.#watched.add(session)
    run.copy = await this.#advance(session, run, copying, 0)
  }

  /** Runs the steps in time slices, and checks the memory after each. Then `count` commands have been applied. */
  async #advance<T>(session: ClientSession, run: OpenRun, steps: Generator<undefined, T>, count: number): Promise<T> {
    run.cancelTimer()
    run.count = undefined
    const slice = new TimeSlice(this.#clock)
    while (this.#open.get(session) === run) {
      const step = steps.next()
      const bytes = run.copy ? BASE_BYTES + run.copy.bytes : Math.max(BASE_BYTES, run.bytes + STEP_BYTES)
      this.bytes += bytes - run.bytes
      run.bytes = bytes
      this.shrink()
      if (step.done && this.#open.get(session) === run) {
        run.count = count
        run.cancelTimer = this.#clock.setTimer(IDLE_MS, () => this.#end(session))
        return step.value
      }
      if (!slice.isOver) continue
      await nextTurn(this.#clock)
      slice.begin()
    }
    throw run.failure ?? displaced()
  }

  #end(session: ClientSession): void {
    const run = this.#open.get(session)
    run?.cancelTimer()
    this.bytes -= run?.bytes ?? 0
    this.#open.delete(session)
  }
}

function* applyAll(copy: DryRun, commands: readonly Uint8Array[]): Generator<undefined, DryRunResult['refused']> {
  for (const [position, command] of commands.entries()) {
    const rejection = yield* copy.apply(command)
    if (rejection !== undefined) return { position, code: rejection.code, message: rejection.message }
    yield
  }
  return undefined
}

function tooLarge(bytesMax: number): MeshError {
  const cause = `checking these changes needs more than the ${Math.round(bytesMax / MIB)} MiB that this node's heap can spare`
  return new MeshError(
    'LimitExceeded',
    `nothing was imported: ${cause}. Import them in parts, or give the nodes a larger heap`,
  )
}

/** Rejects if an object that the dry run has pruned is in use in a way that its commands could not tell. */
async function checkPruned(run: DryRun, members: Members | undefined): Promise<void> {
  const { prunedStreams } = run
  const followed = prunedStreams.size > 0 ? await members?.followed([...prunedStreams.keys()]) : undefined
  const problem =
    followed === undefined
      ? run.danglingRoute()
      : `the stream '${prunedStreams.get(followed.stream)}' is in use: ${followed.use}`
  if (problem !== undefined) throw new MeshError('Precondition', `nothing was imported: ${problem}`)
}

function displaced(): MeshError {
  return new MeshError('Overloaded', 'the node no longer has this check of definitions, so nothing was imported')
}
