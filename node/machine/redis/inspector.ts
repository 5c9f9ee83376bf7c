/** Read-only access to single Redis keys and to ranges of their names, for operators. It checks no permissions. */

import type { RedisKey } from '../../../wire/model/management/redis-keys.ts'
import { databaseOf } from '../../redis-keyspace/base/names.ts'
import { bytesOf, typeOf, type Value } from '../../redis-keyspace/values/value.ts'
import { keyDirectoryOf, type State } from '../state/state.ts'
import { type HashFilter, KeySelection } from '../stream/key-selection.ts'
import { listLength, streamLength, visibleKindOf } from './commands/keys.ts'
import { keyExpiresMs, objectAt, storeOf, valueAt } from './rules/key-names.ts'

export class KeyInspector {
  readonly #state: State

  constructor(state: State) {
    this.#state = state
  }

  /** Undefined if there is no such key. A value on disk has no type here, since only its content tells it. */
  describe(name: string, wallMs: number): RedisKey | undefined {
    const state = this.#state
    const kind = visibleKindOf(state, name)
    if (kind === 'none' || kind === 'other') return undefined
    const row = kind === 'value' ? valueAt(state, name) : undefined
    // Machine time stands still between log entries.
    const nowMs = state.timeMs + Math.max(0, wallMs - state.wallMs)
    const ttlMs = Math.ceil((state.downtime.expiryOf(row) ?? keyExpiresMs(objectAt(state, name))) - nowMs)
    if (ttlMs <= 0) return undefined
    const key = { name, ...(Number.isFinite(ttlMs) && { ttlMs }) }
    if (kind === 'list') {
      const queue = state.queues.get(name)!
      const order = queue.pushedAt === 'left' && { isNewestFirst: true }
      return { ...key, type: kind, form: 'queue', length: listLength(queue), ...order }
    }
    if (kind === 'stream') {
      const partition = state.streams.get(name)!.partitions[0]!
      const length = streamLength(state, partition)
      return { ...key, type: kind, form: 'stream', length, bytes: Math.round(partition.bytes) }
    }
    const { value, bytes } = row!
    if (value === undefined) return { ...key, form: 'disk', bytes }
    const length = typeof value === 'object' && { length: value.size }
    return { ...key, type: typeOf(value), form: 'resident', ...length, bytes: bytesOf(value) }
  }

  /** The content of a resident key. It never changes, so the caller may keep it. */
  residentValueOf(name: string): Value | undefined {
    return valueAt(this.#state, name)?.value
  }

  /** A number that changes with each write to a value. An emptied list keeps having one for a minute. */
  revisionOf(name: string): number | undefined {
    return storeOf(this.#state)?.compacted?.get(name)?.offset
  }

  /** The first `count` names of values that begin with `prefix` and follow `after`, in the prefix's database. */
  valueNames(prefix: string, after: string, count: number): string[] {
    const names: string[] = []
    for (const name of keyDirectoryOf(this.#state)?.names[databaseOf(prefix)]?.withPrefix(prefix, after) ?? [])
      if (name !== after && names.push(name) === count) break
    return names
  }

  /** The names of all queues and streams, some of which are keys. */
  *objectNames(): Iterable<string> {
    yield* this.#state.queues.keys()
    yield* this.#state.streams.keys()
  }

  /**
   * Returns the names of the hashes that match the filter. Only the first call after a start or an installed checkpoint
   * visits all keys. The index serves one filter, so all callers must pass the same object.
   */
  *select(filter: HashFilter): Generator<undefined, string[]> {
    const directory = keyDirectoryOf(this.#state)
    if (directory === undefined) return []
    if (directory.selection?.filter !== filter) directory.selection = new KeySelection(filter)
    const { selection } = directory
    yield* selection.fill(directory.names, (name) => this.residentValueOf(name))
    return [...selection.names]
  }
}
