/**
 * Finds the keys on disk that a transaction needs (ADR 67). The first such key means that the transaction will be undone,
 * and retried once the adapter has supplied the key. A script that reads thousands of them would thus run thousands of
 * times. So the run goes on with placeholders, only to name further keys. They are a guess, and no result depends on it.
 */

import { typeOf, type Value } from '../../../redis-keyspace/values/value.ts'
import type { Draft, Drafts } from './drafts.ts'

/** A run goes on for as much work as it has done before its first missing key, and for this much more. */
const EXTRA_UNITS = 50_000

type Form = NonNullable<Draft['logged']>

export class LookAhead {
  /** The keys that are not in memory, in the order of their first use. */
  readonly missing = new Set<string>()
  /** The work units of the run after which it must end. */
  readonly endUnits: number
  readonly #drafts: Drafts
  readonly #placeholders = new Map<Form, Value | undefined>()

  constructor(drafts: Drafts, units: number) {
    this.#drafts = drafts
    this.endUnits = 2 * units + EXTRA_UNITS
  }

  /** Notes the key as missing, and gives it a placeholder. Call it only between commands, which trust what they have read. */
  replace(draft: Draft, form: Form): void {
    if (!this.#placeholders.has(form)) this.#placeholders.set(form, this.#similarValue(draft.name, form))
    this.missing.add(draft.name)
    Object.assign(draft, { logged: undefined, value: this.#placeholders.get(form), isOwned: false })
  }

  /** A script often decodes a value, and would fail on an empty one. So this takes the used key with the nearest name. */
  #similarValue(name: string, form: Form): Value | undefined {
    let best: Value | undefined = form === 'value' ? '' : undefined
    let bestLength = 0
    for (const draft of this.#drafts.byName.values()) {
      const value = draft.loaded ?? draft.row?.value
      const length = value !== undefined && formOnDisk(value) === form ? commonPrefixLength(name, draft.name) : -1
      if (length >= bestLength) [best, bestLength] = [value, length]
    }
    return best
  }
}

function formOnDisk(value: Value): string {
  const type = typeOf(value)
  return type === 'string' || type === 'hash' ? 'value' : type
}

function commonPrefixLength(a: string, b: string): number {
  let length = 0
  while (length < a.length && a[length] === b[length]) length++
  return length
}
