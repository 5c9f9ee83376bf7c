/**
 * Lets consumers that get the same messages share their deliver frame, apart from its first and last bytes (ADR 100).
 * A frame is kept only when its first message is encoded for the second time. So a queue's only consumer pays nothing.
 */
import { SharedDeliverFrame } from '../../wire/frames/shared-deliver.ts'
import { limits } from '../../wire/limits.ts'
import type { OutgoingDelivery } from '../../wire/model/delivery.ts'
import type { Effect } from '../machine/index.ts'

type Deliver = Extract<Effect, { type: 'deliver' }>

const SLOT_BITS = 8
/** When the frames take more, all are dropped. */
const BYTES_MAX = 16 * 1024 * 1024
/** The heap that a kept delivery takes. */
const ROW_BYTES = 200

interface Kept {
  readonly frame: SharedDeliverFrame
  readonly indexes: readonly number[]
  readonly positions: readonly number[]
  readonly attempts: readonly number[]
}

export class SharedFrames {
  /** The log index and the position of the first message of a recent frame, for each slot. */
  readonly #indexes = new Float64Array(1 << SLOT_BITS)
  readonly #positions = new Float64Array(1 << SLOT_BITS)
  readonly #kept = new Map<number, Kept>()
  #bytes = 0

  /** Returns a frame that has the effect's next deliveries, beginning at `row`. */
  find(effect: Deliver, row: number): SharedDeliverFrame | undefined {
    const kept = this.#kept.size === 0 ? undefined : this.#kept.get(slotOf(effect, row))
    if (kept === undefined || !isPlain(effect)) return undefined
    const { indexes, positions, attempts } = kept
    for (let i = 0; i < indexes.length; i++) {
      const at = row + i
      if (indexes[i] !== effect.indexes[at] || positions[i] !== effect.positions[at]) return undefined
      if (attempts[i] !== effect.attempts[at]) return undefined
    }
    return kept.frame
  }

  /** Offers the deliveries from `row` on, whose messages have `bytes`. Returns their frame if it is worth keeping. */
  offer(
    group: number,
    effect: Deliver,
    row: number,
    deliveries: readonly OutgoingDelivery[],
    bytes: number,
  ): SharedDeliverFrame | undefined {
    const slot = slotOf(effect, row)
    if (this.#indexes[slot] !== effect.indexes[row] || this.#positions[slot] !== effect.positions[row]) {
      this.#indexes[slot] = effect.indexes[row]!
      this.#positions[slot] = effect.positions[row]!
      return undefined
    }
    // Sockets do not copy a large message, so it is shared already. A redelivery rarely has a second consumer.
    if (bytes > 2 * limits.frameBytesTarget || effect.attempts[row]! > 1 || !isPlain(effect)) return undefined
    if (this.#bytes > BYTES_MAX) this.clear()
    const frame = new SharedDeliverFrame(group, deliveries)
    const rows = (column: readonly number[]) => column.slice(row, row + frame.count)
    this.#kept.set(slot, {
      frame,
      indexes: rows(effect.indexes),
      positions: rows(effect.positions),
      attempts: rows(effect.attempts),
    })
    this.#bytes += bytes + frame.count * ROW_BYTES
    return frame
  }

  clear(): void {
    this.#kept.clear()
    this.#bytes = 0
  }
}

function slotOf({ indexes, positions }: Deliver, row: number): number {
  return Math.imul(Math.imul(indexes[row]!, 0x85ebca6b) + positions[row]!, 0x9e3779b1) >>> (32 - SLOT_BITS)
}

/** Whether the deliveries have no fields that depend on their queue. */
function isPlain({ deaths, transferred, neverFailed, locations }: Deliver): boolean {
  return (deaths ?? transferred ?? neverFailed ?? locations) === undefined
}
