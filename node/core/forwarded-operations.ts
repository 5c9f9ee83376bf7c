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
import type { Access } from '../auth/access.ts'
import type { MembershipOperation, OperationAnswer } from '../members/operation.ts'
import type { OperationState } from '../peers/member-query.ts'
import type { Replica } from '../replica/replica.ts'
import type { MemberQueries } from './member-queries.ts'

const POLL_MS = 50
/** The leader may forget a ticket that was not used for this many milliseconds. */
const TICKET_MS = 60_000
/** How long a member repeats its polls while the leader does not answer, milliseconds. */
const SILENCE_MS_MAX = 10_000
/** After a poll, the leader expects another one for this many milliseconds, since its answer may be lost. */
const NEXT_POLL_MS = 2_000

export interface ForwardedOperationsOptions {
  readonly clock: Clock
  readonly generateNonce: () => number
  readonly replica: Pick<Replica, 'barrier' | 'ready'>
  readonly members: Pick<MemberQueries, 'ask'>
  readonly access: Pick<Access, 'isOpen'>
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
  /** The number of operations whose callers wait at this node. */
  #callers = 0
  #isStopped = false

  constructor(options: ForwardedOperationsOptions) {
    this.#options = options
  }

  /** Whether a caller or another member still waits for this node's answer to an operation. */
  get owesAnswer(): boolean {
    const nowMs = this.#options.clock.now()
    return this.#callers > 0 || this.#tickets.values().some(({ usedMs }) => nowMs - usedMs < NEXT_POLL_MS)
  }

  stop(): void {
    this.#isStopped = true
  }

  /**
   * Only names the leader if it cannot be asked: it runs the previous release, does not answer, or requires a login that
   * this node does not, or this node is no member. `check` throws if the caller may not change the cluster. Rejects with
   * MeshError.
   */
  async run(operation: MembershipOperation, check: () => void): Promise<OperationAnswer> {
    this.#callers++
    try {
      return await this.#run(operation, check)
    } finally {
      this.#callers--
    }
  }

  async #run(operation: MembershipOperation, check: () => void): Promise<OperationAnswer> {
    const { access, clock, members, replica, runHere } = this.#options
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
    const text = JSON.stringify({ ...operation, timeoutMs })
    const ticket = await members.ask(here.leader, { kind: 'prepare', operation: text, hasLogin: !access.isOpen })
    return typeof ticket === 'number' ? this.#follow(here.leader, ticket, deadlineMs) : here
  }

  /**
   * Answers a member that wants to forward this operation. Each node has its own tokens, so that member may admit anybody
   * while this node does not. It then gets no ticket, and its caller must log in here.
   */
  prepare(operation: string, hasLogin: boolean): number | null {
    const { access, clock, generateNonce } = this.#options
    if (!hasLogin && !access.isOpen) return null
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

  async #follow(leader: string, ticket: number, deadlineMs: number): Promise<OperationAnswer> {
    const { clock, members } = this.#options
    let answeredMs = clock.now()
    for (;;) {
      const state = await members.ask(leader, { kind: 'poll', ticket })
      if (state?.is === 'answered') return JSON.parse(state.answer) as OperationAnswer
      if (state?.is === 'failed') throw new MeshError(state.code, state.message, { outcome: state.outcome })
      if (state !== undefined) answeredMs = clock.now()
      const isGone = state === undefined && clock.now() >= Math.min(answeredMs + SILENCE_MS_MAX, deadlineMs)
      if (state?.is === 'unknown' || isGone || this.#isStopped) {
        const message = `the leader ${leader} no longer answers, but the change may still happen: check the status`
        throw new MeshError('NoQuorum', message, { outcome: 'unknown' })
      }
      await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
    }
  }
}
