/**
 * Linearizability of queues. Linearizability is local (Herlihy and Wing 1990), so the operations of each queue form a
 * history of their own, which is checked against the model of a FIFO queue.
 *
 * A *receive* stands for the message that it got and acknowledged, or for an empty queue. The model must allow for
 * at-least-once delivery: a message that is in flight and later requeued is *hidden* meanwhile, and returns to its
 * position with a higher attempt number. So a message whose last attempt was not its first may have been hidden at any
 * time. The others never were, since each requeue adds an attempt. check/returns.ts checks the order among redelivered
 * messages.
 *
 * An indeterminate receive whose message is unknown may have consumed at most one. It accounts for one message that was
 * never delivered, and then every undelivered message may have been hidden too. If the message is known but its ack is
 * indeterminate, the receive accounts only for that message, and only if it was not redelivered. In both cases the
 * message was at the head of the queue when it was received.
 */
import type { Event } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'
import { Budget, type Interval, type Linearization, linearize, type Model } from './linearizable.ts'
import { countOf, fields, type OperationRecord, operationsOf, resultOf } from './operations.ts'
import { checkReceived, type Received, receivedOf } from './received.ts'

type QueueOperation =
  | { readonly f: 'publish'; readonly id: number }
  /** A receive. Its `id` is null if the queue was empty. */
  | { readonly f: 'receive'; readonly id: number | null }
  /** A message was received, but its ack is indeterminate. */
  | { readonly f: 'taken'; readonly id: number }
  | { readonly f: 'length'; readonly length: number }
  /** The run is over, and the queue was found empty. */
  | { readonly f: 'end' }

interface Receipt {
  readonly from: number
  readonly to: number
  readonly attempt: number
}

/** The knowledge about a queue's messages that the model needs besides the operations. */
interface Uncertainty {
  /** Messages that may have been hidden: in flight, and requeued later. */
  readonly hidden: ReadonlySet<number>
  /** The time of each received message's receipt, by message id. */
  readonly receipts: ReadonlyMap<number, Receipt>
  /**
   * The number of messages that may have been in the queue unobserved: it is unknown whether they were published or
   * received.
   */
  readonly unobserved: number
  /** How many messages may have been consumed by indeterminate receives. */
  readonly kept: number
  /** Messages with an indeterminate ack, each with the index by which it was received. */
  readonly indeterminate: ReadonlyMap<number, number>
}

/**
 * The model of a FIFO queue for the linearizability check. Its state is the list of message ids. The messages in
 * `uncertainty.hidden` may be in any order.
 */
function fifoQueue(uncertainty: Uncertainty): Model<readonly number[], QueueOperation> {
  const { hidden, receipts, unobserved, kept, indeterminate } = uncertainty
  const seen = (items: readonly number[]) => items.reduce((count, id) => count + (hidden.has(id) ? 0 : 1), 0)
  /** Returns the message's position in the queue, or undefined if a message that is not hidden precedes it. */
  const placeOf = (items: readonly number[], id: number) => {
    const place = items.indexOf(id)
    return place < 0 || seen(items.slice(0, place)) > 0 ? undefined : place
  }
  /**
   * Whether the message can be enqueued behind `items`: all of those that are not hidden must be received before it.
   * Checking this at the publish prunes the search, which would otherwise try every order of the messages in a long
   * queue.
   */
  const canFollow = (items: readonly number[], id: number) => {
    const { to } = receipts.get(id) ?? { to: Number.POSITIVE_INFINITY }
    return items.every((other) => hidden.has(other) || (receipts.get(other)?.from ?? Number.POSITIVE_INFINITY) <= to)
  }
  return {
    init: [],
    step(items, operation) {
      switch (operation.f) {
        case 'publish':
          return canFollow(items, operation.id) ? [...items, operation.id] : undefined
        case 'receive': {
          if (operation.id === null) return seen(items) === 0 ? items : undefined
          const place = placeOf(items, operation.id)
          return place === undefined ? undefined : items.toSpliced(place, 1)
        }
        case 'taken':
          // The message may be requeued, and is hidden until then.
          return placeOf(items, operation.id) === undefined ? undefined : items
        case 'length': {
          const { length } = operation
          return length >= seen(items) && length <= items.length + unobserved ? items : undefined
        }
        case 'end':
          return items.filter((id) => !indeterminate.has(id)).length <= kept ? items : undefined
      }
    },
    key: (items) => keyOf(items, hidden),
  }
}

function keyOf(items: readonly number[], hidden: ReadonlySet<number>): string {
  let key = ''
  let run: number[] = []
  const put = () => {
    if (run.length > 0) key += `(${run.sort((a, b) => a - b).join()})`
    run = []
  }
  for (const id of items) {
    if (hidden.has(id)) run.push(id)
    else {
      put()
      key += `${id},`
    }
  }
  put()
  return key
}

/** An operation of the queue model, and the operation of the history that it comes from. */
interface Part extends Interval<QueueOperation> {
  readonly done: OperationRecord
}

/** The messages that were certainly received, and how many others may have been. */
class Receipts {
  readonly parts: Part[] = []
  readonly byId = new Map<number, Receipt>()
  /** Messages with an indeterminate ack, and when the first of their receives ended. */
  readonly indeterminate = new Map<number, number>()
  kept = 0

  take({ done, id, attempt, isAcked }: Received): void {
    // A value that is not an id belongs to no message.
    if (Number.isNaN(id)) return
    const { from } = done
    const to = this.#place(done, { f: isAcked ? 'receive' : 'taken', id })
    // If a message is acked twice, the search fails anyway, so the first receipt is enough.
    if (isAcked && !this.byId.has(id)) this.byId.set(id, { from, to, attempt })
    if (!isAcked) this.indeterminate.set(id, Math.min(to, this.indeterminate.get(id) ?? to))
  }

  /** Reads the receives and drains of one queue, and the messages that they took. */
  static of(operations: readonly OperationRecord[], received: readonly Received[]): Receipts {
    const receipts = new Receipts()
    for (const taking of received) receipts.take(taking)
    for (const done of operations) {
      const { f, type, end } = done
      const { attempt, got } = fields(end?.value ?? null)
      const hasTaken = attempt !== undefined
      if (f === 'receive' && type === 'ok' && !hasTaken) receipts.#place(done, { f: 'receive', id: null })
      if (f === 'receive' && type === 'info' && !hasTaken) receipts.kept++
      // The client died before it could report, or does not know whether its last ack took effect.
      if (f === 'drain' && type === 'info') receipts.kept += Array.isArray(got) ? 1 : operations.length
    }
    return receipts
  }

  #place(done: OperationRecord, operation: QueueOperation): number {
    const to = done.end!.index
    this.parts.push({ done, from: done.from, to, operation })
    return to
  }
}

/**
 * Turns the operations of one queue, in the order of the history, into parts for the search. The operations are
 * `publish` of `{ queue, id }`; `receive` of `{ queue }`, completed with `{ queue, id, attempt }` if it got a message;
 * `length`, completed with `{ queue, length }`; and `drain`, completed with `{ queue, got: [{ id, attempt }] }`, which
 * is `ok` if it found the queue empty at last.
 */
function partsOf(
  operations: readonly OperationRecord[],
  received: readonly Received[],
): {
  parts: Part[]
  uncertainty: Uncertainty
  isDrained: boolean
} {
  const last = operations.at(-1)
  const isDrained = last?.f === 'drain' && last.type === 'ok'
  const { parts, byId, indeterminate, kept } = Receipts.of(operations, received)
  // If the queue was not drained, an undelivered message may also have been sent to a client that retried its receive.
  const isAnyUnseen = kept > 0 || (!isDrained && indeterminate.size > 0)
  const hidden = new Set([...byId].filter(([, { attempt }]) => attempt > 1).map(([id]) => id))
  let unobserved = 0
  for (const done of operations) {
    const { f, type, from, to } = done
    const value = fields(done.end?.value ?? done.invoke.value)
    if (f === 'length' && type === 'ok') parts.push({ done, from, to, operation: { f, length: Number(value.length) } })
    if (f !== 'publish' || type === 'fail') continue
    const id = Number(value.id)
    const receipt = byId.get(id)
    // Any indeterminate receive may have received and requeued this message.
    if (receipt === undefined && (isAnyUnseen || indeterminate.has(id))) hidden.add(id)
    // A message that was received must have been published before.
    const came = Math.min(receipt?.to ?? to, indeterminate.get(id) ?? to)
    const by = came <= from ? to : Math.min(to, came)
    if (by !== Number.POSITIVE_INFINITY) parts.push({ done, from, to: by, operation: { f, id } })
    else if (kept > 0 || !isDrained) unobserved++
  }
  if (isDrained) {
    const from = Math.max(...operations.map(({ invoke, end }) => end?.index ?? invoke.index)) + 0.25
    parts.push({ done: last, from, to: from + 0.5, operation: { f: 'end' } })
  }
  return { parts, uncertainty: { hidden, receipts: byId, unobserved, kept, indeterminate }, isDrained }
}

/**
 * Checks each queue separately. One budget limits the cost of all searches. Queues that exceed it are unknown.
 */
export function checkFifoQueues(history: readonly Event[], budget = new Budget()): CheckResult {
  const operations = operationsOf(history).filter(({ f }) => f in KINDS)
  const queues = Map.groupBy(operations, ({ invoke }) => String(fields(invoke.value).queue))
  const anomalies: Anomaly[] = []
  let undrained = 0
  let undecided = 0
  let nonlinearizable = 0
  let hidden = 0
  for (const [queue, ofQueue] of queues) {
    const received = receivedOf(ofQueue)
    anomalies.push(...checkReceived(queue, received))
    const { parts, uncertainty, isDrained } = partsOf(ofQueue, received)
    const verdict = linearize(fifoQueue(uncertainty), parts, budget)
    if (!isDrained) undrained++
    hidden += uncertainty.hidden.size
    if (verdict.valid === 'unknown') undecided++
    else if (!verdict.valid) {
      anomalies.push(anomalyOf(queue, parts, verdict))
      nonlinearizable++
    }
  }
  const counts = {
    ...countOf(operations, 'publish'),
    ...countOf(operations, 'receive'),
    ...countOf(operations, 'length'),
    queues: queues.size,
    hidden,
    undecided,
    nonlinearizable,
  }
  const result = resultOf(anomalies, counts, undrained === 0)
  if (result.valid !== true || undecided === 0) return result
  return { ...result, valid: 'unknown', reason: `${undecided} queues could not be decided within the budget` }
}

const KINDS = { publish: 0, receive: 0, length: 0, drain: 0 }
/** The report of a linearizability violation shows this many operations from the end of the longest valid order. */
const PREFIX_SHOWN = 12

function anomalyOf(queue: string, parts: readonly Part[], verdict: Linearization & { valid: false }): Anomaly {
  const stuck = parts[verdict.stuck]!
  const before = verdict.prefix.map((number) => parts[number]!)
  const shown = before.slice(-PREFIX_SHOWN)
  const events = [...shown, stuck].flatMap(({ done }) => [
    done.invoke.index,
    ...(done.end === undefined ? [] : [done.end.index]),
  ])
  const order = `${before.length > PREFIX_SHOWN ? '… ' : ''}${shown.map(describe).join(', ')}`
  return {
    type: 'nonlinearizable',
    message: `${queue}: ${describe(stuck)} cannot be linearized; the longest valid prefix is ${order || 'nothing'}`,
    events: [...new Set(events)].sort((a, b) => a - b),
  }
}

function describe({ operation, done }: Part): string {
  const { f } = operation
  if (f === 'end') return 'its end, found empty by the drain,'
  if (f === 'length') return `length ${operation.length} (process ${done.process})`
  return `${f} ${operation.id ?? 'nothing'} (process ${done.process})`
}
