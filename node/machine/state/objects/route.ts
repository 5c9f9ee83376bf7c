/** The types of routes: the queues and streams to which exchanges and bindings lead a message. */
import type { Binding, Exchange } from '../exchanges.ts'
import type { Queue } from './queue.ts'
import type { Stream } from './stream.ts'

export type QueueExchange = Exchange<Queue | Stream>
export type QueueBinding = Binding<Queue | Stream>

export interface Route {
  /** The queues of the route, each once, in the order of their ids. */
  readonly queues: readonly Queue[]
  /** The streams of the route, each once. Undefined if there are none. */
  readonly streams?: readonly Stream[] | undefined
  /** For an append, the stream that the publisher has named. It is also in `streams`. Never set on a cached route. */
  readonly target?: Stream
  /** The cost of finding the route: the trie nodes, bindings and queues visited. It depends on the bindings alone. */
  readonly cost: number
  /** The route may depend on the message's headers, so another message with the same key may go elsewhere. */
  readonly usesHeaders?: boolean
  /** True if the message passes through `amq.topic` on its way from an exchange. */
  readonly reachesTopics?: boolean
  /**
   * The exchange that the message is published to, if it has the setting `deduplicates`. Dedup ids then apply to the
   * whole exchange, whatever the routing key.
   */
  readonly dedupScope?: string
}
