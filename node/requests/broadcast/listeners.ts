/** The broadcast listeners of this node's clients, indexed by channel and pattern, with limits for each user. */
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import type { BroadcastListener, ListenerKind } from '../../base/broadcast-listener.ts'
import { PrefixIndex } from '../../base/prefix-index.ts'
import { STEP_BYTES, WRITE_BYTES } from '../../base/write-scheduler.ts'

/** The listeners of a channel: those of its name, and those of each pattern. `tested` counts the patterns tried. */
interface Matches {
  readonly exact: ReadonlySet<BroadcastListener> | undefined
  readonly patterns: readonly ReadonlySet<BroadcastListener>[]
  readonly tested: number
}

/** How many broadcast listeners and patterns one user has at this node, so that no user can take all capacity. */
interface Usage {
  listeners: number
  readonly patterns: Map<string, number>
}

const CACHED_CHANNELS_MAX = 1_024

export class Listeners {
  /**
   * The time at which each listener was added. A listener neither gets the broadcasts that reached the node before that
   * time, nor is it told about those that were missed.
   */
  readonly #since = new Map<BroadcastListener, number>()
  readonly #byName: Record<ListenerKind, Map<string, Set<BroadcastListener>>> = {
    channel: new Map(),
    shard: new Map(),
    pattern: new Map(),
  }
  /** A cache of the pattern listeners that match each channel. It is cleared when a pattern is added or removed. */
  readonly #matching = new Map<string, readonly Set<BroadcastListener>[]>()
  readonly #patterns = new PrefixIndex<Set<BroadcastListener>>()
  readonly #usages = new Map<string, Usage>()
  #delivered = 0
  #missed = 0

  get metrics(): { delivered: number; missed: number; listeners: number; patterns: number } {
    const [listeners, patterns] = [this.#since.size, this.#byName.pattern.size]
    return { delivered: this.#delivered, missed: this.#missed, listeners, patterns }
  }

  /** Adds a listener, and returns the function that removes it. Throws MeshError `LimitExceeded`. */
  add(listener: BroadcastListener, nowMs: number): () => void {
    const { kind, name, user, prefix = '' } = listener
    const named = this.#byName[kind]
    const isNewPattern = kind === 'pattern' && !named.has(name)
    const usage = this.#usages.get(user) ?? { listeners: 0, patterns: new Map<string, number>() }
    checkCapacity('listeners', this.#since.size, limits.broadcastListenersMax, user, usage.listeners)
    if (kind === 'pattern' && !usage.patterns.has(name)) {
      // The pattern counts toward this user's limit even if other users already listen to it. The new listener will
      // keep the pattern in memory after the other users' listeners have ended.
      const others = named.size - Number(!isNewPattern)
      checkCapacity('patterns', others, limits.broadcastPatternsMax, user, usage.patterns.size)
    }
    this.#count(listener, usage, 1)
    if (isNewPattern) this.#matching.clear()
    const same = named.getOrInsertComputed(name, () => new Set())
    same.add(listener)
    if (isNewPattern) this.#patterns.add(prefix, same)
    this.#since.set(listener, nowMs)
    return () => {
      if (this.#since.delete(listener)) this.#count(listener, usage, -1)
      if (!same.delete(listener) || same.size > 0) return
      named.delete(name)
      if (kind !== 'pattern') return
      this.#matching.clear()
      this.#patterns.delete(prefix, same)
    }
  }

  #count({ kind, name, user }: BroadcastListener, usage: Usage, change: number): void {
    usage.listeners += change
    if (usage.listeners === 0) this.#usages.delete(user)
    else this.#usages.set(user, usage)
    if (kind !== 'pattern') return
    const count = (usage.patterns.get(name) ?? 0) + change
    if (count === 0) usage.patterns.delete(name)
    else usage.patterns.set(name, count)
  }

  has(listener: BroadcastListener): boolean {
    return this.#since.has(listener)
  }

  /** When the listener was added. It must not have ended. */
  sinceMsOf(listener: BroadcastListener): number {
    return this.#since.get(listener)!
  }

  find(channel: string, isShard: boolean): Matches {
    const exact = this.#byName[isShard ? 'shard' : 'channel'].get(channel)
    const known = isShard || this.#byName.pattern.size === 0 ? [] : this.#matching.get(channel)
    if (known !== undefined) return { exact, patterns: known, tested: 0 }
    // An escape in the channel's name may stand for any character. So only the text before it can rule a pattern out.
    const escapeAt = channel.indexOf('%')
    const candidates = this.#patterns.find(escapeAt < 0 ? channel : channel.slice(0, escapeAt), escapeAt >= 0)
    const tested = [...candidates].flatMap((patterns) => [...patterns])
    const patterns = tested.filter(([first]) => first!.matches!(channel))
    if (this.#matching.size >= CACHED_CHANNELS_MAX) this.#matching.clear()
    this.#matching.set(channel, patterns)
    return { exact, patterns, tested: tested.length }
  }

  countDelivered(count: number): void {
    this.#delivered += count
  }

  miss(listener: BroadcastListener, count: number): void {
    this.#missed += count
    listener.missed(count)
  }

  /** Tells the listeners that `count` broadcasts were lost, unless they were added after `atMs`. Yields its work. */
  *missed(count: number, atMs: number): Generator<number, void> {
    for (const [listener, sinceMs] of this.#since) {
      if (sinceMs <= atMs) this.miss(listener, count)
      yield sinceMs <= atMs ? WRITE_BYTES : STEP_BYTES
    }
  }

  /** Yields the number of listeners for each of `names` that has any. If `names` is null, all names are listed. */
  *counts(kind: ListenerKind, names: readonly string[] | null): Generator<[name: string, count: number]> {
    const named = this.#byName[kind]
    for (const name of names ?? named.keys()) if (named.has(name)) yield [name, named.get(name)!.size]
  }
}

/**
 * Throws if the node's limit of listeners or patterns is reached. Also throws if the user's own count has reached the
 * node's remaining capacity, so that one user always leaves capacity for the others.
 */
function checkCapacity(what: string, used: number, most: number, user: string, own: number): void {
  if (used >= most) throw new MeshError('LimitExceeded', `this node has ${most} ${what} for broadcasts already`)
  if (user === '' || own < most - used) return
  const problem = `the user '${user}' has ${own} ${what} for broadcasts at this node, and the rest is kept for other users`
  throw new MeshError('LimitExceeded', problem)
}
