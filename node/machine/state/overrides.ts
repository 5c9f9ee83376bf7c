/**
 * Settings that an operator gives to queues, by name or by pattern. They take precedence over the settings that
 * applications declare, until the operator unsets them.
 *
 * If several of them match a queue, each setting comes from the most specific one: a name comes before a pattern, a
 * pattern with more fixed words before one with fewer, and otherwise the one that was set last wins.
 */
import type { ChangeableSettings } from '../../../wire/model/queue-settings.ts'
import { TopicTrie } from '../matchers/topic-trie.ts'

export interface Override {
  /** The name of the queue that the override applies to, or a pattern of names with `*` and `#`. */
  readonly pattern: string
  readonly settings: ChangeableSettings
  /**
   * If true, the override's `deadLetter` does not apply to exclusive queues. Set if the override's author may not read
   * exclusive queues, since the author could otherwise read their messages as dead letters.
   */
  readonly sparesExclusive: boolean
}

interface Named {
  readonly name: string
  /** The session that owns the queue. Undefined unless the queue is exclusive. */
  readonly owner?: unknown
}

export class Overrides {
  /** The overrides by their patterns, in the order in which they were set. */
  readonly #byPattern = new Map<string, Override>()
  readonly #trie = new TopicTrie<Override>()
  /** The order in which the overrides were set: each call of `set` assigns a higher number. */
  readonly #numbers = new WeakMap<Override, number>()
  #last = 0
  /** The merged overrides of each queue that was looked up. This is a cache, and not part of the state. */
  #found = new WeakMap<Named, ChangeableSettings>()
  /** A summary of all overrides, computed on first use. */
  #derived: { readonly deadLetterQueues: ReadonlySet<unknown>; readonly limitsBytes: boolean } | undefined

  get limitsBytes(): boolean {
    return this.#derive().limitsBytes
  }

  namesDeadLetterQueue(name: string): boolean {
    return this.#derive().deadLetterQueues.has(name)
  }

  #derive() {
    this.#derived ??= {
      deadLetterQueues: new Set(
        [...this].map(({ pattern, settings }) => settings.deadLetter !== pattern && settings.deadLetter),
      ),
      limitsBytes: [...this].some(({ settings }) => settings.maxBytes !== undefined),
    }
    return this.#derived
  }

  get size(): number {
    return this.#byPattern.size
  }

  [Symbol.iterator](): IterableIterator<Override> {
    return this.#byPattern.values()
  }

  get(pattern: string): Override | undefined {
    return this.#byPattern.get(pattern)
  }

  /** Adds the override, or replaces the one with the same pattern. It then counts as the one that was set last. */
  set(override: Override): void {
    this.delete(override.pattern)
    this.#byPattern.set(override.pattern, override)
    this.#trie.add(override.pattern, override)
    this.#numbers.set(override, ++this.#last)
  }

  replaceAll(all: readonly Override[]): void {
    for (const pattern of [...this.#byPattern.keys()]) this.delete(pattern)
    for (const each of all) this.set(each)
  }

  delete(pattern: string): void {
    this.#found = new WeakMap()
    this.#derived = undefined
    const previous = this.#byPattern.get(pattern)
    if (previous === undefined) return
    this.#byPattern.delete(pattern)
    this.#trie.remove(pattern, previous)
  }

  of(queue: Named): ChangeableSettings {
    const known = this.#found.get(queue)
    if (known !== undefined) return known
    const found: ChangeableSettings = Object.assign(
      {},
      ...this.#matching(queue).map((each) => settingsFor(queue, each)),
    )
    this.#found.set(queue, found)
    return found
  }

  /** For each overridden setting of the queue, the name or pattern of the override that wins. */
  sourcesOf(queue: Named): Record<string, string> {
    return Object.fromEntries(
      this.#matching(queue).flatMap((each) =>
        Object.keys(settingsFor(queue, each)).map((name) => [name, each.pattern]),
      ),
    )
  }

  /** Sorted by rising precedence, so that a merge lets later overrides replace the settings of earlier ones. */
  #matching({ name }: Named): Override[] {
    const age = (each: Override) => this.#numbers.get(each)!
    return [...this.#trie.match(name)].sort((a, b) => difference(specificityOf(a), specificityOf(b)) || age(a) - age(b))
  }
}

function settingsFor({ owner }: Named, { settings, sparesExclusive }: Override): ChangeableSettings {
  if (!sparesExclusive || owner === undefined) return settings
  const { deadLetter: _, ...others } = settings
  return others
}

/** Subtracts two numbers for sorting. Two infinities give 0, where plain subtraction would give NaN. */
function difference(a: number, b: number): number {
  return a === b ? 0 : a - b
}

function specificityOf({ pattern }: Override): number {
  const words = pattern.split('.')
  const fixed = words.filter((word) => word !== '*' && word !== '#').length
  return fixed === words.length ? Number.POSITIVE_INFINITY : fixed
}
