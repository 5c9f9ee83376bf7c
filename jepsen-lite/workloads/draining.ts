/**
 * The drain at the end of a run, when all faults are healed: every queue of the workload is emptied, even if its
 * process is gone. The hash of a queue's name decides which slot empties it.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Message, QueueStats } from '../../client/index.ts'
import type { Completion, Operation } from '../history.ts'
import type { ClientContext } from '../workload.ts'
import { RecordingConsumer, type RecordingConsumerOptions } from './recording-consumer.ts'

/** The operation with which a client empties its queues at the end of a run. */
export const DRAIN: Operation = { f: 'drain', value: null }

/**
 * A queue counts as empty if it was empty at two checks this far apart, since messages of a retired client may still
 * arrive.
 */
const APART_MS = 1_000
/** How long one drain operation waits for the queues to become empty, in milliseconds. */
const DRAIN_TIMEOUT_MS = 10_000
const POLL_MS = 100
const PREFETCH = 50

export interface DrainerOptions extends Pick<RecordingConsumerOptions, 'client' | 'emit'> {
  readonly context: ClientContext
  /** The prefix of the workload's queue names. */
  readonly prefix: string
  /** Whether this client always has a consumer on the queue. */
  readonly hasConsumer: (queue: string) => boolean
}

export class Drainer {
  readonly #options: DrainerOptions
  readonly #consumers = new Map<string, RecordingConsumer>()

  constructor(options: DrainerOptions) {
    this.#options = options
  }

  /** Completes as `ok` when the slot's queues are empty. Rejects with MeshError. */
  async drain(): Promise<Completion> {
    const lateMs = performance.now() + DRAIN_TIMEOUT_MS
    let emptySinceMs = Number.POSITIVE_INFINITY
    let left: readonly QueueStats[] = []
    while (performance.now() < lateMs) {
      const nowMs = performance.now()
      left = await this.#left()
      if (left.length > 0) emptySinceMs = Number.POSITIVE_INFINITY
      else if (nowMs - emptySinceMs >= APART_MS) return { type: 'ok' }
      else emptySinceMs = Math.min(emptySinceMs, nowMs)
      for (const { queue } of left) this.#take(queue)
      await sleep(POLL_MS)
    }
    const error = left.map(({ queue, ready, unsettled, delayed }) => `${queue} ${ready}+${unsettled}+${delayed}`)
    return { type: 'fail', error: `NotEmpty: ${error.join(', ')}` }
  }

  async #left(): Promise<QueueStats[]> {
    const { client, context, prefix } = this.#options
    const queues = await client.admin.queues({ consistent: true })
    return queues.filter(
      ({ queue, exclusive, ready, unsettled, delayed }) =>
        queue.startsWith(prefix) &&
        !exclusive &&
        slotOf(queue, context.concurrency) === context.slot &&
        ready + unsettled + delayed > 0,
    )
  }

  /** Consumes all that is left in the queue. */
  #take(queue: string): void {
    const { client, emit, context, hasConsumer } = this.#options
    if (hasConsumer(queue) || this.#consumers.has(queue)) return
    const decide = (_: Message) => ({ as: 'ack' }) as const
    const name = `drain ${context.process} ${queue}`
    this.#consumers.set(
      queue,
      new RecordingConsumer({ client, emit, name, queue, pattern: undefined, prefetch: PREFETCH, decide }),
    )
  }
}

function slotOf(queue: string, concurrency: number): number {
  let hash = 0
  for (let i = 0; i < queue.length; i++) hash = (Math.imul(hash, 31) + queue.charCodeAt(i)) | 0
  return (hash >>> 0) % concurrency
}
