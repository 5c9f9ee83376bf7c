/**
 * Clients that make load for the proofs: publishers that continue whatever happens to the cluster, and a consumer that
 * records its messages.
 */
import { type Client, MeshError, type Message } from '../../client/index.ts'
import type { Ledger, Numbered, Receipts } from './ledger.ts'
import type { ProcessCluster } from './process-cluster.ts'

export interface LoadOptions {
  readonly cluster: ProcessCluster
  readonly client: Client
  readonly publisher: string
  readonly topic: string
  readonly ledger: Ledger
  /** Called before every burst. */
  readonly isEnough: () => boolean
}

const BURST = 10
/** The pause between bursts in milliseconds. It keeps the load going as long as the faults. */
const PAUSE_MS = 20
/** The most unconfirmed publishes of one publisher. At this number the publisher waits. */
const IN_FLIGHT_MAX = 1_000

/**
 * Publishes numbered messages until `isEnough` returns true or a publish has failed. Resolves when each one is
 * confirmed or has failed.
 */
export async function publishLoad(options: LoadOptions): Promise<void> {
  const { cluster, client, publisher, topic, ledger, isEnough } = options
  const inFlight = new Set<Promise<void>>()
  const publishOne = (message: Numbered) => {
    const published: Promise<void> = client
      .publish(topic, message)
      .then(
        ({ id }) => ledger.ack(message, id),
        (error: unknown) => void ledger.errors.push(error),
      )
      .finally(() => inFlight.delete(published))
    inFlight.add(published)
  }
  while (!isEnough() && ledger.errors.length === 0) {
    for (let i = 0; i < BURST; i++) publishOne(ledger.next(publisher))
    await cluster.pause(PAUSE_MS)
    while (inFlight.size >= IN_FLIGHT_MAX) await Promise.race(inFlight)
  }
  await Promise.all(inFlight)
}

/** Declares a durable queue that collects the matching messages. It has no consumer yet. */
export async function declareBound(client: Client, name: string, pattern: string): Promise<void> {
  const queue = client.queue(name)
  await queue.declare()
  await queue.bind(pattern)
}

/** Consumes from the queue until the client closes, and records and acknowledges each message. */
export async function consumeLoad(client: Client, queue: string, pattern: string, receipts: Receipts): Promise<void> {
  await client.subscribe(pattern, (message) => receiveOne(message, receipts), { queue, prefetch: 200 })
}

async function receiveOne(message: Message, receipts: Receipts): Promise<void> {
  receipts.receive(message)
  try {
    await message.ack()
    receipts.settle(message.id)
  } catch (error) {
    // The lease expired before the ack arrived, so the message will be redelivered.
    if (!(error instanceof MeshError) || error.code !== 'LeaseLost') throw error
  }
}
