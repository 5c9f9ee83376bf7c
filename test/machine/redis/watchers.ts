/** Keeps WATCHes of missing keys and of streams in memory through a random log, and checks the machine's verdicts by what the keys have been. */

import type { Machine } from '../../../node/machine/index.ts'
import { valueAt } from '../../../node/machine/redis/rules/key-names.ts'
import { StreamValue } from '../../../node/redis-keyspace/values/stream.ts'
import type { Condition } from '../../../wire/redis/operations.ts'
import { expectEqual } from '../../support/equal.ts'
import type { Chooser } from '../random/draws.ts'

export class Watchers {
  readonly #machine: Machine
  readonly #names: readonly string[]
  /** The last log index at which each key was missing, if it still is. */
  readonly #missingAt = new Map<string, number>()
  /** The same for each key that was created afterwards. */
  readonly #outdated = new Map<string, number>()
  /** The entries and the expiry that each version of a stream in memory has had. */
  readonly #streams = new Map<string, unknown>()

  constructor(machine: Machine, names: readonly string[]) {
    this.#machine = machine
    this.#names = names
  }

  /** Call it after each entry. A key that has appeared must fail a WATCH from just before that entry. */
  check(): void {
    const machine = this.#machine
    for (const name of [...this.#names, 'own.stream']) this.#checkStream(name)
    for (const name of this.#names) {
      const missingAt = this.#missingAt.get(name)
      if (machine.redis.describe(name).version === '') this.#missingAt.set(name, machine.appliedIndex)
      else if (missingAt !== undefined) {
        const isNoticed = machine.inspect(({ keyCreations }) => keyCreations.mayHaveCreated(name, missingAt))
        expectEqual([name, isNoticed], [name, machine.version >= 9])
        this.#missingAt.delete(name)
        this.#outdated.set(name, missingAt)
      }
    }
  }

  /** Only the groups of a stream may change under one version. */
  #checkStream(name: string): void {
    const { value, expiresMs } = this.#machine.inspect((state) => valueAt(state, name)) ?? {}
    if (!(value instanceof StreamValue)) return
    const { version } = this.#machine.redis.describe(name)
    const content = [name, expiresMs, value.added, value.slice(0, value.size)]
    expectEqual(content, this.#streams.get(version) ?? content)
    this.#streams.set(version, content)
  }

  /** Returns the condition of a WATCH that has begun now, or before the key's last creation. */
  draw(random: Chooser): Condition {
    const name = random.pick(this.#names)
    const missingAt = random.oneOf(this.#missingAt, this.#outdated).get(name) ?? 0
    return { name, version: '', missingAt }
  }
}
