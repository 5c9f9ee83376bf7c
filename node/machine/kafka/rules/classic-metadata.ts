/**
 * Decodes the subscriptions and assignments of classic Kafka consumers. They are opaque in a classic group, but a group
 * of the type `consumer` must understand them. Later versions of both formats only append fields.
 */
import { limits } from '../../../../wire/limits.ts'
import { type PartitionId, partitionIdOf } from '../../../../wire/model/kafka/group-assignment.ts'
import { encodeName } from '../../../../wire/model/name-escape.ts'
import type { State } from '../../state/state.ts'

/** Decoding this many characters of base64 is one unit of a command's work. */
export const CHARACTERS_PER_WORK = 16
/** The client assignors whose `userData` field can be discarded, since it only repeats earlier assignments. */
const STICKY_ASSIGNORS = ['sticky', 'cooperative-sticky']

/** Returns the member's topics, and the partitions that it consumed when it joined. Undefined if malformed. */
export function readClassicSubscription(
  state: State,
  base64: string,
): { readonly topics: string[]; readonly owned: Set<PartitionId> } | undefined {
  const from = new Reader(state, base64)
  const version = from.integer(2)
  const topics = from.list(() => from.topic())
  from.userData()
  const owned = version >= 1 ? from.partitions() : new Set<PartitionId>()
  return from.isValid ? { topics, owned } : undefined
}

/** Returns the assigned partitions. Undefined if malformed, or if a custom assignor has added data of its own. */
export function readClassicAssignment(state: State, base64: string, assignor: string): Set<PartitionId> | undefined {
  if (base64 === '') return new Set()
  const from = new Reader(state, base64)
  from.integer(2)
  const partitions = from.partitions()
  return (from.userData() === '' || STICKY_ASSIGNORS.includes(assignor)) && from.isValid ? partitions : undefined
}

/** Decodes the stream names in a classic member's subscription. It counts no work units, so queries may call it. */
export function peekClassicTopics({ streams }: State, base64: string): string[] {
  const from = new Reader({ streams, workUnits: 0 }, base64)
  from.integer(2)
  const topics = from.list(() => from.topic())
  return from.isValid ? topics.map((topic) => encodeName(topic)) : []
}

/** Decodes the partitions in a classic member's assignment. It counts no work units, so queries may call it. */
export function peekClassicAssignment({ streams }: State, base64: string): PartitionId[] {
  const from = new Reader({ streams, workUnits: 0 }, base64)
  from.integer(2)
  const partitions = from.partitions()
  return from.isValid ? [...partitions] : []
}

/**
 * Decodes a subscription or an assignment. It never throws. On malformed input, `isValid` becomes false, and the
 * reading of lists stops.
 */
class Reader {
  isValid = true
  readonly #state: Pick<State, 'streams'>
  /** The bytes as a string, with one character for each byte. */
  readonly #bytes: string
  #at = 0

  /** The characters of `base64` have been validated already. A text of invalid length is treated as empty. */
  constructor(state: Pick<State, 'streams' | 'workUnits'>, base64: string) {
    state.workUnits += Math.ceil(base64.length / CHARACTERS_PER_WORK)
    this.#state = state
    this.#bytes = base64.length % 4 === 0 ? atob(base64) : ''
  }

  /** Reads a big-endian integer, which is signed if it has four bytes, and unsigned if it has two. */
  integer(size: 2 | 4): number {
    let value = 0
    for (const byte of this.#take(size)) value = (value << 8) | byte.charCodeAt(0)
    return value
  }

  topic(): string {
    const length = this.integer(2)
    if (length > limits.nameBytesMax) this.isValid = false
    // A substring would keep all decoded bytes in memory, so the name is copied.
    return [...this.#take(length)].join('')
  }

  userData(): string {
    return this.#take(Math.max(0, this.integer(4)))
  }

  list<Item>(read: () => Item): Item[] {
    const items: Item[] = []
    for (let left = this.integer(4); left > 0 && this.isValid; left--) items.push(read())
    return items
  }

  /** Reads a list of topics with their partitions, and leaves out those that do not exist. */
  partitions(): Set<PartitionId> {
    const byTopic = this.list(() => {
      const stream = this.#state.streams.get(encodeName(this.topic()))
      const numbers = this.list(() => this.integer(4)).filter((number) => stream?.partitions[number] !== undefined)
      return numbers.map((number) => partitionIdOf(stream!.id, number))
    })
    return new Set(byTopic.flat())
  }

  #take(length: number): string {
    this.#at += length
    if (this.#at > this.#bytes.length) this.isValid = false
    return this.isValid ? this.#bytes.slice(this.#at - length, this.#at) : ''
  }
}
