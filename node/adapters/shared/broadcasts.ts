/** The node's services for an adapter whose clients send and receive broadcasts. They check no permissions. */

/**
 * What a broadcast listener subscribes to: one channel (a topic of the SDK), all channels that match a pattern, or a
 * shard channel. Shard channels (Redis's SSUBSCRIBE) are a separate namespace that no pattern matches.
 */
export type ListenerKind = 'channel' | 'shard' | 'pattern'

export interface Broadcasts {
  /** Subscribes to later broadcasts from all nodes. Returns a function that unsubscribes. Throws MeshError. */
  listen(listener: {
    readonly kind: ListenerKind
    /** The channel's name, or a string that uniquely identifies the pattern. */
    readonly name: string
    /** The client's user, or empty. Each user may use only a share of the node's listeners and patterns. */
    readonly user: string
    readonly matches?: ((channel: string) => boolean) | undefined
    /** For a pattern: the text with which each matching channel begins, apart from escapes. */
    readonly prefix?: string | undefined
    /** Returns false if the listener may not read the channel. */
    deliver(channel: string, message: Uint8Array): boolean
    /** Reports that up to `count` broadcasts from another node have not arrived at this node. */
    missed(count: number): void
  }): () => void
  /** Resolves with the number of listeners that the message has reached. */
  send(channel: string, isShard: boolean, message: Uint8Array): Promise<number>
  /** Counts the cluster's listeners for each of these names, or for all names. Names without listeners are omitted. */
  counts(kind: ListenerKind, names: readonly string[] | null): Promise<Map<string, number>>
}
