/** A broker under test: three nodes on 127.0.0.1, of meshmq or of a peer. */
import type { QueueOptions } from '../../client/index.ts'

export interface Broker {
  readonly version: string
  /** The durability guarantee of a publish confirmation. */
  readonly confirms: string
  /** True if messages may be reordered, since the client publishes through several connections. */
  readonly reorders?: true
  /** Where each node listens for the clients of bench/clients. */
  readonly urls: readonly string[]
  /** The process ids of the running nodes. */
  readonly pids: readonly number[]
  readonly directory: string
  /** Creates durable queues that get every message of the topic. Each is replicated on all nodes. */
  declare(topic: string, queues: readonly string[], settings: QueueOptions): Promise<void>
  /** Creates a stream, which `messagesIn` and `delete` take like a queue. Absent if `declare` makes one anyway. */
  declareStream?(name: string): Promise<void>
  /** The URL of the node for publishers and consumers of the topic. */
  clientUrl(topic: string): Promise<string>
  messagesIn(queue: string): Promise<number>
  delete(queues: readonly string[]): Promise<void>
  stop(): Promise<void>
}

export function queueName(topic: string, number: number): string {
  return `${topic}.queue${number}`
}

export function topicOf(queue: string): string {
  return queue.slice(0, queue.lastIndexOf('.'))
}

/** Waits until the broker is ready. On failure, stops the nodes that did start. */
export async function whenReady(broker: Broker & { ready(): Promise<void> }): Promise<Broker> {
  try {
    await broker.ready()
    return broker
  } catch (error) {
    await broker.stop()
    throw error
  }
}

/** 0, 1 and so on, for each node of a broker. */
export function nodeNumbers({ nodes }: { readonly nodes: number }): number[] {
  return Array.from({ length: nodes }, (_, i) => i)
}
