/** The node's services for an adapter whose clients send and receive broadcasts. They check no permissions. */
import type { BroadcastListener, ListenerKind } from '../../base/broadcast-listener.ts'

export type { ListenerKind }

export interface Broadcasts {
  /** Subscribes to later broadcasts from all nodes. Returns a function that unsubscribes. Throws MeshError. */
  listen(listener: BroadcastListener): () => void
  /** Resolves with the number of listeners that the message has reached. `sender` stands for the connection. */
  send(channel: string, isShard: boolean, message: Uint8Array, sender: object): Promise<number>
  /** Lets no later broadcast of another connection overtake those of this sender. */
  release(sender: object): void
  /** Counts the cluster's listeners for each of these names, or for all names. Names without listeners are omitted. */
  counts(kind: ListenerKind, names: readonly string[] | null): Promise<Map<string, number>>
}
