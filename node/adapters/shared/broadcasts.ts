/** The node's services for an adapter whose clients send and hear broadcasts. They check no permission. */

/** `shard` is a second space of channels, which no pattern matches. A channel is a topic of the SDK. */
export type ListenerKind = 'channel' | 'shard' | 'pattern'

export interface Broadcasts {
  /** The listener gets each later broadcast of any node. Returns the function that ends it. Throws MeshError. */
  listen(listener: {
    readonly kind: ListenerKind
    /** The channel, or a text that tells this pattern from all others. */
    readonly name: string
    /** Each user gets only a share of the node's listeners and patterns. Empty: the client is no user. */
    readonly user: string
    readonly matches?: ((channel: string) => boolean) | undefined
    /** Returns false if the listener may not read the channel. */
    deliver(channel: string, message: Uint8Array): boolean
    /** Up to so many messages of another node have not arrived here. */
    missed(count: number): void
  }): () => void
  /** Resolves with the number of listeners that the message has reached. */
  send(channel: string, isShard: boolean, message: Uint8Array): Promise<number>
  /** The number of listeners in the cluster for each of these names, or for all names, if it is above 0. */
  counts(kind: ListenerKind, names: readonly string[] | null): Promise<Map<string, number>>
}
