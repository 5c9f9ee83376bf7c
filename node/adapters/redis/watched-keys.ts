/** The keys that one connection watches, as the conditions of its next EXEC. */
import type { Condition } from '../../../wire/redis/operations.ts'

/** The estimated heap of a watched key without its name, including the copies that EXEC makes. */
const KEY_BYTES = 400

export function watchedBytesOf(names: Iterable<string>): number {
  let bytes = 0
  for (const name of names) bytes += KEY_BYTES + 2 * name.length
  return bytes
}

export class WatchedKeys {
  readonly byName = new Map<string, Condition>()
  heapBytes = 0

  /** The keys must not be watched yet. */
  add(conditions: readonly Condition[]): void {
    for (const condition of conditions) this.byName.set(condition.name, condition)
    this.heapBytes += watchedBytesOf(conditions.map(({ name }) => name))
  }

  clear(): void {
    this.byName.clear()
    this.heapBytes = 0
  }
}
