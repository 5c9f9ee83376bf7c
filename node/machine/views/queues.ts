/** Read-only access to the queues and their messages. A query about a queue that does not exist returns undefined. */

import { keepsDeadLetters } from '../commands/permissions.ts'
import type { Deliver } from '../delivery/dispatch.ts'
import { flowPageOf } from '../flows/query.ts'
import { consumersOf } from '../queries/consumers.ts'
import { holdsDedupId, messagesWithDedupId, processingJobOf } from '../queries/dedup-id.ts'
import { listedPolicies } from '../queries/definitions.ts'
import { holdingsOf } from '../queries/in-flight.ts'
import { QueueJobs } from '../queries/jobs.ts'
import { listCopies, listNewestCopies } from '../queries/list.ts'
import { type DeadLetterFilter, peek } from '../queries/peek.ts'
import { isEmptyAt, needsRenewal } from '../queries/polls.ts'
import { QueueView } from '../queries/queue-view.ts'
import { locateCopies } from '../queries/queued-messages.ts'
import { nextBackfilledEntries, nextEntriesOf } from '../queries/search/entries.ts'
import { copiesInQueue, findCopies } from '../queries/search/find.ts'
import { queueInfoOf, statsOf, statsWithoutBindingsOf } from '../queries/stats.ts'
import { mayHaveDeadLettersOf } from '../routing/authorize.ts'
import { type Queue, type State, settingOf } from '../state/state.ts'
import { View } from './view.ts'

export class QueuesView extends View {
  readonly get = this.#byName((_, queue) => new QueueView(queue))
  readonly info = this.#byName(queueInfoOf)
  readonly stats = this.#byName(statsOf)
  readonly overrideSources = this.#byName((state, queue) => state.overrides.sourcesOf(queue))
  readonly statsWithoutBindings = this.#byName(statsWithoutBindingsOf)
  readonly isEmptyAt = this.#byName(isEmptyAt)
  readonly needsRenewal = this.#byName(needsRenewal)
  readonly consumers = this.#byName(consumersOf)
  readonly ownerOf = this.#byName((_, queue) => queue.owner?.id)
  /**
   * A view of the queue's running jobs and stored results, which follows later changes of the state. Undefined unless
   * the queue has the setting `results`.
   */
  readonly jobs = this.#byName((state, queue) => settingOf(state, queue, 'results') && new QueueJobs(state, queue))
  readonly peek = this.#byName((_, queue, most: number, filter?: DeadLetterFilter) => peek(queue, most, filter))
  readonly inFlight = this.#byName(holdingsOf)
  readonly list = this.#byName(listCopies)
  readonly listNewest = this.#byName(listNewestCopies)
  readonly locate = this.#byName(locateCopies)
  readonly nextEntries = this.#byName(nextEntriesOf)
  readonly withDedupId = this.#byName(messagesWithDedupId)
  readonly processingJob = this.#byName(processingJobOf)
  readonly holdsDedupId = this.#byName(holdsDedupId)
  readonly flowPage = this.query(flowPageOf)
  readonly find = this.query(findCopies)
  readonly copiesIn = this.query(copiesInQueue)
  readonly nextBackfilledEntries = this.query(nextBackfilledEntries)
  readonly keepsDeadLetters = this.query(keepsDeadLetters)
  readonly mayHaveDeadLettersOf = this.query(mayHaveDeadLettersOf)
  /** Settings of queues that an operator has set, in the order in which they were set. */
  readonly overrides = this.query((state) => [...state.overrides])
  readonly policies = this.query(listedPolicies)
  readonly names = this.query((state) => [...state.queues.keys()].sort())
  readonly kindOf = this.query(({ queues, streams }, name: string) =>
    queues.has(name) ? 'queue' : streams.has(name) ? 'stream' : undefined,
  )
  /** The number of receives and blocked pops that wait for messages of the queue, or hold some. */
  readonly receivesOf = this.query(
    ({ queues, blockedPops }, name: string) => (queues.get(name)?.receives ?? 0) + blockedPops.countOn(name),
  )
  readonly blockedPopsOn = this.query(({ blockedPops }, name: string) => blockedPops.countOn(name))
  /** The number of ready dead letters in the queue, by origin and reason. */
  readonly deadLetters = this.query(({ queues }, name: string) => queues.get(name)?.backlog.deadLetters?.counts() ?? [])
  readonly deadLetterSources = this.query((state, name: string) => {
    // If an operator's override names this queue as `deadLetter`, all queues are checked, since the override's pattern
    // can match any of them.
    const candidates = state.overrides.namesDeadLetterQueue(name)
      ? state.queues.values()
      : state.deadLetterSources.get(name)
    const sources = [...(candidates ?? [])].filter((queue) => settingOf(state, queue, 'deadLetter') === name)
    return sources.map((queue) => queue.name)
  })

  get count(): number {
    return this.state.queues.size
  }

  /** The number of stored job results in all queues, and the bytes that they count toward `limits.resultsBytesMax`. */
  get resultTotals(): { readonly count: number; readonly bytes: number } {
    const { count, bytes } = this.state.results
    return { count, bytes }
  }

  /** All queues, in the order in which they were made. Queues may come and go while they are listed. */
  *all(): IterableIterator<QueueView> {
    for (const queue of this.state.queues.values()) yield new QueueView(queue)
  }

  queueOf(consumer: number): string | undefined {
    return this.state.consumers.get(consumer)?.queue.name
  }

  /** Whether the consumer must report job results: its queue has `results`, or a delivered job is a child in a flow. */
  keepsResults({ consumer, indexes, positions }: Deliver): boolean {
    const queue = this.state.consumers.get(consumer)?.queue
    if (queue === undefined) return false
    for (let i = 0; queue.flowJobs !== undefined && i < indexes.length; i++) {
      if (this.state.flows.at(queue, { index: indexes[i]!, position: positions[i]! })?.parent !== undefined) return true
    }
    return settingOf(this.state, queue, 'results') !== undefined
  }

  /** Whether the consumer reads a subscription's private queue, and holds messages that may count toward a quota. */
  hasQuota({ consumer: number }: Deliver): boolean {
    const consumer = this.state.consumers.get(number)
    return consumer?.open.hasUsage === true && consumer.queue.name.startsWith('sub.')
  }

  isBound(name: string, topic: string): boolean {
    const queue = this.state.queues.get(name)
    return queue !== undefined && queue.bindings.size > 0 && this.state.bindings.match(topic).has(queue)
  }

  #byName<Args extends unknown[], Result>(
    read: (state: State, queue: Queue, ...args: Args) => Result,
  ): (name: string, ...args: Args) => Result | undefined {
    return (name, ...args) => {
      const queue = this.state.queues.get(name)
      return queue && read(this.state, queue, ...args)
    }
  }
}
