/**
 * Reads dead letters from the log, and builds the backfill frames that copy them into a stream together with their
 * dead-letter records.
 */
import type { Clock, Entry } from '../../raft/index.ts'
import type { DeadLetterNotice, OutgoingDelivery } from '../../wire/frames/deliver.ts'
import { allDeadLetterRecords, historyOf, withHistory } from '../../wire/message/dead-letter-history.ts'
import {
  type CopyPlan,
  DEAD_LETTER_COPIES_MAX,
  DEAD_LETTER_RECORDS_MAX,
  encodeBackfillFrame,
  envelopeDestination,
} from '../machine/index.ts'
import { type BodyReader, MessageReader } from '../replica/body-reader.ts'
import { deadLetterInfo, withDeadLetterRecords } from './dead-letter-info.ts'

/**
 * How long the leader waits for the log entry of a dead letter that it copies into a stream, if a peer must send the
 * entry. The wait is short, because the backfills of other streams and groups are blocked meanwhile.
 */
const ENTRY_WAIT_MS = 1_000

type Letter = CopyPlan['letters'][number]

export class DeadLetterCopies {
  readonly #clock: Clock
  readonly #bodies: () => BodyReader
  /**
   * The indexes of the log entries that are still being read or fetched. A further attempt to copy a dead letter from
   * such an entry gives up at once, and does not wait again.
   */
  readonly #entries = new Set<number>()

  constructor(clock: Clock, bodies: () => BodyReader) {
    this.#clock = clock
    this.#bodies = bodies
  }

  /**
   * Builds the backfill frames that copy the plan's dead letters into their stream, one for each, in order. Stops once
   * the frames reach `bytesMax`, or at the first dead letter whose log entry cannot be read in time.
   */
  async framesOf(group: number, plan: CopyPlan, bytesMax: number): Promise<Uint8Array[]> {
    const frames: Uint8Array[] = []
    let bytes = 0
    for (const letter of plan.letters) {
      const delivery = await this.#read(letter)
      if (delivery === 'late') break
      const backfill = {
        queue: plan.stream,
        revision: 0,
        partition: 0,
        from: letter.orderIndex,
        next: letter.orderNumber,
        missed: 0,
      }
      frames.push(encodeBackfillFrame(group, backfill, delivery && copyOf(plan, letter, delivery)))
      bytes += frames.at(-1)!.length
      if (bytes >= bytesMax) break
    }
    return frames
  }

  /** Returns `late` if a log entry cannot be read in time, and undefined if the message is lost. */
  async #read({ index, position, metadata }: Letter): Promise<OutgoingDelivery | 'late' | undefined> {
    const reader = new MessageReader()
    const entry = await this.#entryAt(index)
    const published = typeof entry === 'object' ? reader.read(entry, position, 1) : entry
    if (typeof published !== 'object') return published
    const notices: DeadLetterNotice[] = []
    for (const death of metadata!.deaths) {
      const settled = death.error && (await this.#entryAt(death.error.index))
      if (settled === 'late') return settled
      notices.push(deadLetterInfo(death, settled && reader.readError(settled, death.error!.position), published))
    }
    return withDeadLetterRecords(published, metadata!.deaths, notices)
  }

  async #entryAt(index: number): Promise<Entry | 'late' | undefined> {
    const bodies = this.#bodies()
    const cached = bodies.get(index)
    if (cached !== undefined || bodies.isLost(index)) return cached
    if (this.#entries.has(index)) return 'late'
    const reading = bodies.entryAt(index).finally(() => this.#entries.delete(index))
    this.#entries.add(index)
    return await new Promise((resolve) => {
      const cancel = this.#clock.setTimer(ENTRY_WAIT_MS, () => resolve('late'))
      void reading.then(resolve).finally(cancel)
    })
  }
}

/**
 * Builds the copy of a dead letter that is appended to a stream. Returns undefined if the stream must not get a copy,
 * as in a dead-letter cycle or after repeated fan-outs through several streams. The state machine cannot detect these
 * cases, because it keeps no dead-letter records for messages in streams.
 */
function copyOf(
  { groups }: CopyPlan,
  { metadata }: Letter,
  delivery: OutgoingDelivery,
): Parameters<typeof encodeBackfillFrame>[2] {
  const { session, sequence, wallMs, topic, exchange, key, priority } = delivery
  const previous = historyOf(delivery.message)
  const deaths = allDeadLetterRecords(delivery.message, delivery.deaths!)
  const [before, now] = [previous?.copies ?? 1, metadata!.transfer?.copies ?? 1]
  const isTooMany =
    deaths.length > DEAD_LETTER_RECORDS_MAX || (before > 1 && now > 1 && before * now > DEAD_LETTER_COPIES_MAX)
  if (isTooMany || deaths.some(({ queue }) => groups.has(queue))) return undefined
  const message = withHistory(delivery.message, { deaths, copies: before * now })
  const destination = envelopeDestination({ topic, exchange, key, priority })
  return (
    message && {
      session,
      sequence,
      publishedMs: wallMs,
      destination,
      attributes: { key, priority },
      messages: [message],
    }
  )
}
