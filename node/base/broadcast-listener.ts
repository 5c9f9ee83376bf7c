/** A listener of broadcasts, and the client to which it belongs. The SDK's sessions and the Redis port implement these. */

/**
 * What a listener subscribes to: one channel (a topic of the SDK), all channels that match a pattern, or a shard
 * channel. Shard channels (Redis's SSUBSCRIBE) are a separate namespace that no pattern matches.
 */
export type ListenerKind = 'channel' | 'shard' | 'pattern'

export type Broadcast = readonly [channel: string, isShard: boolean, message: Uint8Array]

export interface BroadcastListener {
  readonly kind: ListenerKind
  /** The name of the channel, or for a pattern, a string that identifies the pattern. */
  readonly name: string
  /** The user toward whose limits this listener counts. Empty for a client that has not logged in as a user. */
  readonly user: string
  /** Tests whether a channel matches. Present only if the listener is for a pattern. */
  readonly matches?: ((channel: string) => boolean) | undefined
  /** For a pattern: the text with which each matching channel begins, apart from escapes. */
  readonly prefix?: string | undefined
  /** How the SDK's frames name the listener. A Redis subscription has no number. */
  readonly number?: number | undefined
  readonly client: ListeningClient
  /** Reports that the listener has missed up to `count` messages. */
  missed(count: number): void
}

export interface ListeningClient {
  /** True while `deliver` would refuse any message. */
  readonly isCongested?: boolean
  mayRead(channel: string): boolean
  /** Sends the messages, or returns false if the client reads too slowly to get them. */
  deliver(batch: ListenerBatch, listeners: readonly BroadcastListener[]): boolean
}

/**
 * About one frame of messages for a client, in their order. Clients get the same object if their listeners agree in
 * kind, name and number, and if they may read the same channels.
 */
export interface ListenerBatch {
  /** `listener` is an index into the `listeners` of `deliver`. */
  readonly rows: readonly (readonly [listener: number, broadcast: Broadcast])[]
  /** An upper bound of the encoded size. */
  readonly bytes: number
  /** The first client leaves its encoding here for the others. */
  encoded?: unknown
}
