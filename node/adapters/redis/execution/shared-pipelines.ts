/**
 * Gathers the small writes of several connections into one pipeline (ADR 44). The writes then share the cost of a
 * frame. They also do not conflict: a second INCR of a key is planned on the predicted result of the first.
 *
 * Only connections with the same credentials and the same database share a pipeline. The pipeline is sent through the
 * session of its first connection, the *sender*.
 */

import type { Reply } from '../../../redis-keyspace/base/replies.ts'
import type { Clock } from '../../shared/adapter.ts'
import type { RedisServices } from '../../shared/redis.ts'
import { KeyWaitQueues } from './key-wait-queues.ts'

const REQUESTS_MAX = 512
/**
 * The next shared pipeline waits while at least this many of the sharing connections have requests in flight. So with
 * few connections nothing waits, and with many connections the batches become large. Pipelines that are in flight
 * together never operate on the same key.
 */
const FEW_CONNECTIONS = 4

/**
 * The result of a shared pipeline. Its requests form three consecutive parts: first the answered requests, then the
 * failed requests, and then the requests that were not run.
 */
export interface SharedOutcome {
  readonly replies: readonly Reply[]
  /**
   * Set if the `count` requests that follow the answered requests have failed together. Their connections get `error`.
   * Without an `error`, each connection resends its requests separately, which isolates the faulty request.
   */
  readonly failure?: { readonly count: number; readonly error?: unknown } | undefined
}

/** Receives the outcome of one connection's requests in a shared pipeline. Its methods must not throw. */
export interface SharedListener {
  /**
   * Called with the replies to the connection's requests that were run, which are the first one or more. Called with
   * undefined if no request was applied. The connection must then send its requests in its own pipeline.
   */
  resolve(replies: readonly Reply[] | undefined): void
  reject(error: unknown): void
}

/** A connection that takes part in a shared pipeline, with its next requests and the keys of their operations. */
export interface Member<Request> {
  readonly session: number
  readonly requests: readonly Request[]
  readonly names: readonly string[]
  readonly listener: SharedListener
  /** Sends the requests of all participating connections through this connection's session. Never rejects. */
  send(requests: readonly Request[]): Promise<SharedOutcome>
}

/** The connections that may share pipelines. A group exists only while it has requests. */
interface Group<Request> {
  readonly id: string
  waiting: Member<Request>[]
  readonly busy: Set<string>
  /** How many connections of this group have requests in a shared pipeline that is in flight. */
  inFlight: number
}

export class SharedPipelines<Request> {
  readonly #groups = new Map<string, Group<Request>>()
  /** Maps each session that is sending a shared pipeline to the group of connections that share it. */
  readonly #senders = new Map<number, Group<Request>>()
  /** The groups of connections that may be able to send a shared pipeline at the end of this event-loop turn. */
  readonly #due = new Set<Group<Request>>()
  readonly #waitQueues: KeyWaitQueues
  readonly #clock: Clock
  readonly #isAttached: (session: number) => boolean

  constructor(redis: Pick<RedisServices, 'observe'>, isAttached: (session: number) => boolean, clock: Clock) {
    this.#clock = clock
    this.#waitQueues = new KeyWaitQueues(clock, () => {
      for (const group of this.#groups.values()) this.#schedule(group)
    })
    this.#isAttached = isAttached
    redis.observe(({ session, node }, result) => this.#waitQueues.observe(this.#senders.get(session) ?? node, result))
  }

  join(groupId: string, member: Member<Request>): void {
    const group = this.#groups.get(groupId) ?? { id: groupId, waiting: [], busy: new Set(), inFlight: 0 }
    this.#groups.set(groupId, group)
    this.#schedule(group)
    group.waiting.push(member)
  }

  /**
   * Makes a connection that sends its own pipeline give way to queued writers. If another writer is first in the wait
   * queue of one of the keys, resolves when that writer leaves the queue. `node` is this node's id.
   *
   * The connection waits for just that one writer. It must then try its write, since a failed write (a conflict) is the
   * only way to join the queue.
   */
  untilHeadLeaves(names: readonly string[], node: string): Promise<void> | undefined {
    const name = names.find((each) => this.#waitQueues.mustWait(each, node))
    return name === undefined ? undefined : this.#waitQueues.untilHeadLeaves(name)
  }

  #schedule(group: Group<Request>): void {
    if (this.#due.size === 0) this.#clock.defer(() => this.#sendDue())
    this.#due.add(group)
  }

  #sendDue(): void {
    for (const group of this.#due) {
      while (group.inFlight < FEW_CONNECTIONS) {
        const batch = this.#gather(group)
        if (batch.length === 0) break
        void this.#send(group, batch)
      }
      if (group.inFlight + group.waiting.length === 0) this.#groups.delete(group.id)
    }
    this.#due.clear()
  }

  /** Selects the waiting connections whose requests go into the next shared pipeline. */
  #gather(group: Group<Request>): Member<Request>[] {
    const waitQueues = this.#waitQueues
    const batch: Member<Request>[] = []
    const contended: Member<Request>[] = []
    const left: Member<Request>[] = []
    /** Reserve the keys of connections that must keep waiting, so that later connections cannot starve them. */
    const reserved = new Set<string>()
    const isTaken = (name: string) => group.busy.has(name) || reserved.has(name) || waitQueues.mustWait(name, group)
    let count = 0
    for (const member of group.waiting) {
      const { session, requests, names } = member
      // Skip a connection whose session has ended. Its login may have been revoked, so its commands must not run
      // through the session of another connection.
      if (!this.#isAttached(session)) member.listener.resolve(undefined)
      else if (count + requests.length > REQUESTS_MAX || names.some(isTaken)) {
        left.push(member)
        for (const name of names) reserved.add(name)
      } else {
        count += requests.length
        ;(names.some((name) => waitQueues.isContended(name)) ? contended : batch).push(member)
      }
    }
    group.waiting = left
    // A conflict stops the rest of the pipeline, so put the writes to contended keys last.
    return contended.length === 0 ? batch : batch.concat(contended)
  }

  async #send(group: Group<Request>, batch: readonly Member<Request>[]): Promise<void> {
    const sender = batch[0]!
    const requests: Request[] = []
    for (const member of batch) {
      for (const request of member.requests) requests.push(request)
      for (const name of member.names) group.busy.add(name)
    }
    group.inFlight += batch.length
    this.#senders.set(sender.session, group)
    const startMs = this.#clock.now()
    const { replies, failure } = await sender.send(requests)
    this.#waitQueues.roundTripMs = this.#clock.now() - startMs
    this.#senders.delete(sender.session)
    group.inFlight -= batch.length
    const again: Member<Request>[] = []
    let first = 0
    for (const member of batch) {
      const { requests, names } = member
      for (const name of names) group.busy.delete(name)
      if (first < replies.length) member.listener.resolve(replies.slice(first, first + requests.length))
      else if (failure === undefined || first >= replies.length + failure.count) again.push(member)
      else if (failure.error === undefined) member.listener.resolve(undefined)
      else member.listener.reject(failure.error)
      first += requests.length
    }
    if (again.length > 0) group.waiting = again.concat(group.waiting)
    this.#schedule(group)
  }
}
