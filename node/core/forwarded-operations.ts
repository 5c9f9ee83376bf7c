/**
 * Runs an operator's cluster operation at the leader, whichever member was asked. The operator may be unable to reach
 * the leader's address.
 *
 * A query between members may be lost or repeated, and an operation may take an hour. So the member first gets a ticket
 * for the operation, which changes nothing. Then it polls with the ticket, and the first poll starts the operation. A
 * leader that has restarted does not know the ticket, so no operation runs twice.
 */
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { parseOperation } from '../admin/index.ts'
import type { MembershipOperation, OperationAnswer } from '../members/operation.ts'
import type { OperationState } from '../peers/member-query.ts'
import type { Replica } from '../replica/replica.ts'
import type { MemberQueries } from './member-queries.ts'

const POLL_MS = 50
/** The leader may forget a ticket that was not used for this many milliseconds. */
const TICKET_MS = 60_000

export interface ForwardedOperationsOptions {
  readonly clock: Clock
  readonly generateNonce: () => number
  readonly replica: Pick<Replica, 'barrier' | 'ready'>
  readonly members: Pick<MemberQueries, 'ask'>
  /** Runs the operation if this node leads, and otherwise names the leader. */
  readonly runHere: (operation: MembershipOperation) => Promise<OperationAnswer>
}

interface Ticket {
  /** The operation as JSON. */
  readonly operation: string
  usedMs: number
  state?: OperationState
}

export class ForwardedOperations {
  readonly #options: ForwardedOperationsOptions
  readonly #tickets = new Map<number, Ticket>()

  constructor(options: ForwardedOperationsOptions) {
    this.#options = options
  }

  /**
   * Only names the leader if it cannot be asked: it runs the previous release or does not answer, or this node is no
   * member. `check` throws if the caller may not change the cluster. Rejects with MeshError.
   */
  async run(operation: MembershipOperation, check: () => void): Promise<OperationAnswer> {
    const { clock, members, replica, runHere } = this.#options
    const deadlineMs = clock.now() + operation.timeoutMs
    const here = await runHere(operation)
    if (here.done || here.leader === undefined || !replica.ready) return here
    // The leader relies on this node's check of the caller, so that must see the newest users.
    const isCurrent = await replica.barrier().then(
      () => true,
      () => false,
    )
    if (!isCurrent) return here
    check()
    const timeoutMs = Math.max(1, Math.ceil(deadlineMs - clock.now()))
    const query = { kind: 'prepare', operation: JSON.stringify({ ...operation, timeoutMs }) } as const
    const ticket = await members.ask(here.leader, query)
    return ticket === undefined ? here : this.#follow(here.leader, ticket)
  }

  /** Answers a member that wants to forward this operation. */
  prepare(operation: string): number {
    const { clock, generateNonce } = this.#options
    const nowMs = clock.now()
    for (const [id, { usedMs }] of this.#tickets) if (nowMs - usedMs > TICKET_MS) this.#tickets.delete(id)
    const id = generateNonce()
    this.#tickets.set(id, { operation, usedMs: nowMs })
    return id
  }

  /** Answers a member's poll. */
  poll(id: number): OperationState {
    const ticket = this.#tickets.get(id)
    if (ticket === undefined) return { is: 'unknown' }
    ticket.usedMs = this.#options.clock.now()
    if (ticket.state === undefined) {
      ticket.state = { is: 'running' }
      // This rejects only on a bug. That ends the process, like every unhandled rejection.
      void this.#outcomeOf(ticket.operation).then((state) => (ticket.state = state))
    }
    return ticket.state
  }

  async #outcomeOf(operation: string): Promise<OperationState> {
    try {
      return { is: 'answered', answer: JSON.stringify(await this.#options.runHere(parseOperation(operation))) }
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      return { is: 'failed', code: error.code, message: error.message, outcome: error.outcome }
    }
  }

  async #follow(leader: string, ticket: number): Promise<OperationAnswer> {
    const { clock, members } = this.#options
    for (;;) {
      const state = await members.ask(leader, { kind: 'poll', ticket })
      if (state?.is === 'answered') return JSON.parse(state.answer) as OperationAnswer
      if (state?.is === 'failed') throw new MeshError(state.code, state.message, { outcome: state.outcome })
      if (state?.is !== 'running') {
        const message = `the leader ${leader} no longer answers, but the change may still happen: check the status`
        throw new MeshError('NoQuorum', message, { outcome: 'unknown' })
      }
      await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
    }
  }
}
