/** The listeners of this node, by their channels and patterns. */
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'

/** `shard` is a second space of channels, which no pattern matches. */
export type ListenerKind = 'channel' | 'shard' | 'pattern'

export interface BroadcastListener {
  readonly kind: ListenerKind
  /** The channel, or a text that tells this pattern from all others. */
  readonly name: string
  /** Only a pattern has it. */
  readonly matches?: ((channel: string) => boolean) | undefined
  /** False if the listener may not read the channel. */
  deliver(channel: string, message: Uint8Array): boolean
  /** Up to so many messages of another node have not arrived here. */
  missed(count: number): void
}

const CACHED_CHANNELS_MAX = 1_024

export class Listeners {
  /** When each listener began. */
  readonly #since = new Map<BroadcastListener, number>()
  readonly #byName: Record<ListenerKind, Map<string, Set<BroadcastListener>>> = {
    channel: new Map(),
    shard: new Map(),
    pattern: new Map(),
  }
  /** The listeners of the patterns that match each channel. It is cleared when a pattern comes or goes. */
  readonly #matching = new Map<string, readonly Set<BroadcastListener>[]>()

  /** Returns the function that removes it. Throws MeshError `LimitExceeded`. */
  add(listener: BroadcastListener, nowMs: number): () => void {
    const { kind, name } = listener
    const named = this.#byName[kind]
    const isNewPattern = kind === 'pattern' && !named.has(name)
    const [size, most, what] = isNewPattern
      ? [named.size, limits.broadcastPatternsMax, 'patterns']
      : [this.#since.size, limits.broadcastListenersMax, 'listeners']
    if (size >= most) throw new MeshError('LimitExceeded', `this node has ${most} ${what} for broadcasts already`)
    if (isNewPattern) this.#matching.clear()
    const same = named.get(name) ?? new Set()
    named.set(name, same.add(listener))
    this.#since.set(listener, nowMs)
    return () => {
      this.#since.delete(listener)
      if (!same.delete(listener) || same.size > 0) return
      named.delete(name)
      if (kind === 'pattern') this.#matching.clear()
    }
  }

  /** Returns the number of listeners that have got the message. */
  deliver(channel: string, isShard: boolean, message: Uint8Array): number {
    const exact = this.#byName[isShard ? 'shard' : 'channel'].get(channel) ?? []
    let count = 0
    for (const listeners of [exact, ...(isShard ? [] : this.#patternsOf(channel))]) {
      for (const listener of listeners) count += Number(listener.deliver(channel, message))
    }
    return count
  }

  #patternsOf(channel: string): readonly Set<BroadcastListener>[] {
    const known = this.#matching.get(channel)
    if (known !== undefined) return known
    const found = [...this.#byName.pattern.values()].filter(([first]) => first!.matches!(channel))
    if (this.#matching.size >= CACHED_CHANNELS_MAX) this.#matching.clear()
    this.#matching.set(channel, found)
    return found
  }

  /** Tells the listeners that existed at this time. */
  missed(count: number, atMs: number): void {
    for (const [listener, sinceMs] of [...this.#since]) if (sinceMs <= atMs) listener.missed(count)
  }

  /** The number of listeners of each name that has some. Without `names`, the first `most` of all names. */
  counts(kind: ListenerKind, names: readonly string[] | null, most: number): [name: string, count: number][] {
    const named = this.#byName[kind]
    const known = (names ?? [...named.keys()]).filter((name) => named.has(name))
    return known.slice(0, most).map((name) => [name, named.get(name)!.size])
  }
}
