/**
 * Deliver frames carry messages for one consumer, from the node to the client.
 *
 *      0 u8 kind   1 u8 version   2 u16 group   4 u32 count   8 f64 consumer   16 f64 first delivery
 *     24 u32 bytes of the topics   28 topics: (u16 length, UTF-8)*
 *        | count × (f64 session, f64 sequence, f64 wallMs, u32 end, u16 topic, u16 attempt) | messages | extras
 *
 * Delivery numbers are consecutive, from the first on. The publisher's session and sequence identify the message.
 *
 * Extras are optional fields that most messages do not have, in a MessagePack map. The map is present only if the frame
 * has such a field. `fence`, `keepsResults`, `waitedMs` and `hasQuota` apply to all messages of the frame. Each other
 * extra is an array with a value for each row, which is null for messages without the field. Clients ignore unknown
 * extras.
 */
import type { ByteParts } from '../collections/byte-parts.ts'
import { FrameKind, PROTOCOL_VERSION, viewOf } from '../frame.ts'
import { allDeadLetterRecords, hasHistory } from '../message/dead-letter-history.ts'
import type { OutgoingDelivery } from '../model/delivery.ts'
import { decode, encode } from '../values/msgpack.ts'

export { type DeadLetterNotice, type DeathReason, deathReasons, type OutgoingDelivery } from '../model/delivery.ts'

const HEADER_BYTES = 28
const ROW_BYTES = 32
/** The offset of the field `end` within a delivery's row of 32 bytes. That field says where the message ends. */
const END_AT = 24
/** A shorter wait in the node is not sent, so that most frames need no extras. */
export const WAITED_MS_MIN = 100
const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const nothing = new Uint8Array(0)

export interface IncomingDelivery extends OutgoingDelivery {
  readonly delivery: number
  /**
   * The fencing token: it increases with each new active consumer of a `singleActive` queue. Undefined for other
   * queues.
   */
  readonly fence?: number | undefined
  /**
   * True if the queue has the setting `results`. The client then sends the handler's progress and result to the cluster
   * (job-reports.ts).
   */
  readonly keepsResults?: boolean | undefined
  /** How much of the lease had passed when the node sent the delivery, milliseconds. Undefined if that was very little. */
  readonly waitedMs?: number | undefined
  /** True in a private queue if the message may count toward a quota. Its acknowledgement must not wait then. */
  readonly hasQuota?: boolean | undefined
}

/** The optional fields of a delivery, each with the function that validates its value. */
const rowExtras = {
  deaths: Array.isArray,
  key: (value: unknown) => typeof value === 'string',
  priority: Number.isInteger,
  partition: Number.isInteger,
  offset: Number.isSafeInteger,
  neverFailed: (value: unknown) => typeof value === 'boolean',
  exchange: (value: unknown) => typeof value === 'string',
  dispatchTopic: (value: unknown) => typeof value === 'string',
} as const
type RowExtra = keyof typeof rowExtras
const rowExtraNames = Object.keys(rowExtras) as RowExtra[]

/** Encodes a deliver frame as a list of buffers. The messages are not copied: each is one buffer of the result. */
export function encodeDeliverFrame(
  group: number,
  consumer: number,
  firstDelivery: number,
  deliveries: readonly OutgoingDelivery[],
  fence?: number,
  keepsResults = false,
  waitedMs = 0,
  hasQuota = false,
): ByteParts {
  const topics = new Map<string, number>()
  const topicBytes: Uint8Array[] = []
  let topicsSize = 0
  for (const { topic } of deliveries) {
    if (topics.has(topic)) continue
    const bytes = encoder.encode(topic)
    topics.set(topic, topics.size)
    topicBytes.push(bytes)
    topicsSize += 2 + bytes.length
  }
  const rows = HEADER_BYTES + topicsSize
  const head = new Uint8Array(rows + ROW_BYTES * deliveries.length)
  const parts: Uint8Array[] = [head]
  const view = viewOf(head)
  view.setUint8(0, FrameKind.deliver)
  view.setUint8(1, PROTOCOL_VERSION)
  view.setUint16(2, group, true)
  view.setUint32(4, deliveries.length, true)
  view.setFloat64(8, consumer, true)
  view.setFloat64(16, firstDelivery, true)
  view.setUint32(24, topicsSize, true)
  let at = HEADER_BYTES
  for (const bytes of topicBytes) {
    view.setUint16(at, bytes.length, true)
    head.set(bytes, at + 2)
    at += 2 + bytes.length
  }
  let end = 0
  for (const delivery of deliveries) {
    parts.push(delivery.message)
    end += delivery.message.length
    view.setFloat64(at, delivery.session, true)
    view.setFloat64(at + 8, delivery.sequence, true)
    view.setFloat64(at + 16, delivery.wallMs, true)
    view.setUint32(at + END_AT, end, true)
    view.setUint16(at + 28, topics.get(delivery.topic)!, true)
    view.setUint16(at + 30, delivery.attempt, true)
    at += ROW_BYTES
  }
  parts.push(encodeExtras(deliveries, fence, keepsResults, waitedMs, hasQuota))
  return parts
}

/**
 * The optional fields at the end of a deliver frame. The named ones apply to the whole frame. Each other field is an
 * array with one value for each delivery.
 */
type Extras = { fence?: number; keepsResults?: boolean; waitedMs?: number; hasQuota?: boolean } & {
  [name in RowExtra]?: unknown[]
}

export function encodeExtras(
  deliveries: readonly OutgoingDelivery[],
  fence: number | undefined,
  keepsResults: boolean,
  waitedMs: number,
  hasQuota: boolean,
): Uint8Array {
  const extras: Extras = fence === undefined ? {} : { fence }
  if (keepsResults) extras.keepsResults = true
  if (waitedMs >= WAITED_MS_MIN) extras.waitedMs = Math.ceil(waitedMs)
  if (hasQuota) extras.hasQuota = true
  const { length } = deliveries
  for (let row = 0; row < length; row++) {
    const { deaths, key, priority, exchange, dispatchTopic, partition, offset, neverFailed } = deliveries[row]!
    if ((deaths ?? key ?? priority ?? exchange ?? dispatchTopic ?? offset ?? neverFailed) === undefined) continue
    if (offset !== undefined) {
      extras.partition = withValue(extras.partition, length, row, partition)
      extras.offset = withValue(extras.offset, length, row, offset)
    }
    if (deaths !== undefined) extras.deaths = withValue(extras.deaths, length, row, deaths)
    if (neverFailed !== undefined) extras.neverFailed = withValue(extras.neverFailed, length, row, neverFailed)
    if (key !== undefined) extras.key = withValue(extras.key, length, row, key)
    if (priority !== undefined) extras.priority = withValue(extras.priority, length, row, priority)
    if (exchange !== undefined) extras.exchange = withValue(extras.exchange, length, row, exchange)
    if (dispatchTopic !== undefined) extras.dispatchTopic = withValue(extras.dispatchTopic, length, row, dispatchTopic)
  }
  return Object.keys(extras).length === 0 ? nothing : encode(extras)
}

/** The array of an optional field is created on first use, since most frames have no optional fields. */
function withValue(known: unknown[] | undefined, rows: number, row: number, value: unknown): unknown[] {
  const column = known ?? new Array(rows).fill(null)
  column[row] = value
  return column
}

/** Throws RangeError if the frame is malformed. The messages in the result are views of `frame`. */
export function decodeDeliverFrame(frame: Uint8Array): { consumer: number; deliveries: IncomingDelivery[] } {
  const view = viewOf(frame)
  const count = view.getUint32(4, true)
  const consumer = view.getFloat64(8, true)
  const firstDelivery = view.getFloat64(16, true)
  const rows = HEADER_BYTES + view.getUint32(24, true)
  const messages = rows + ROW_BYTES * count
  if (messages > frame.length) throw new RangeError('the deliver frame is cut short')
  const topics: string[] = []
  for (let at = HEADER_BYTES; at < rows;) {
    const length = view.getUint16(at, true)
    topics.push(decoder.decode(frame.subarray(at + 2, at + 2 + length)))
    at += 2 + length
  }
  const lastEnd = count === 0 ? 0 : view.getUint32(messages - ROW_BYTES + END_AT, true)
  const extras = messages + lastEnd < frame.length ? readExtras(frame.subarray(messages + lastEnd)) : undefined
  const deliveries: IncomingDelivery[] = []
  let start = messages
  for (let i = 0, at = rows; i < count; i++, at += ROW_BYTES) {
    const end = messages + view.getUint32(at + END_AT, true)
    const topic = topics[view.getUint16(at + 28, true)]
    if (topic === undefined || end < start || end > frame.length) throw new RangeError('the deliver frame is cut short')
    const delivery = firstDelivery + i
    const session = view.getFloat64(at, true)
    const sequence = view.getFloat64(at + 8, true)
    const wallMs = view.getFloat64(at + 16, true)
    const attempt = view.getUint16(at + 30, true)
    const message = frame.subarray(start, end)
    // Build the delivery with all fields at once. Copying it to add optional fields would cost ten times as much.
    deliveries.push(
      extras === undefined
        ? { delivery, session, sequence, wallMs, topic, attempt, message }
        : {
            delivery,
            session,
            sequence,
            wallMs,
            topic,
            attempt,
            message,
            fence: extras.fence,
            keepsResults: extras.keepsResults,
            waitedMs: extras.waitedMs,
            hasQuota: extras.hasQuota,
            deaths: valueAt(extras.deaths, i),
            key: valueAt(extras.key, i),
            priority: valueAt(extras.priority, i),
            partition: valueAt(extras.partition, i),
            offset: valueAt(extras.offset, i),
            neverFailed: valueAt(extras.neverFailed, i),
            exchange: valueAt(extras.exchange, i),
            dispatchTopic: valueAt(extras.dispatchTopic, i),
          },
    )
    if (hasHistory(message))
      deliveries[i] = { ...deliveries[i]!, deaths: allDeadLetterRecords(message, deliveries[i]!.deaths) }
    start = end
  }
  return { consumer, deliveries }
}

function valueAt<T>(column: readonly unknown[] | undefined, row: number): T | undefined {
  return (column?.[row] ?? undefined) as T | undefined
}

function readExtras(bytes: Uint8Array): Extras {
  let extras: Partial<Record<string, unknown>> | null | undefined
  try {
    extras = decode(bytes) as typeof extras
  } catch {
    extras = undefined
  }
  if (typeof extras !== 'object' || extras === null) {
    throw new RangeError('the deliver frame has data after its messages that is not a map')
  }
  const { fence, waitedMs } = extras
  if (waitedMs !== undefined && !Number.isFinite(waitedMs))
    throw new RangeError('the wait of a deliver frame is not a number')
  if (fence !== undefined && !Number.isSafeInteger(fence))
    throw new RangeError('the fence of a deliver frame is not a number')
  for (const name of rowExtraNames) {
    const column = extras[name]
    if (column === undefined) continue
    const isValid = rowExtras[name]
    if (!Array.isArray(column) || !column.every((value) => value === null || value === undefined || isValid(value))) {
      throw new RangeError(`the extra '${name}' of a delivery is invalid`)
    }
  }
  return extras as Extras
}
