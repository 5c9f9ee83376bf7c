/** The header `x-death`, which tells a client of AMQP how a message became a dead letter, as RabbitMQ writes it. */
import type { Death, DeathReason } from '../../../../wire/frames/deliver.ts'
import { editHeaders, editProperties, readProperties } from '../codec/properties.ts'
import type { Table, Value } from '../codec/types.ts'
import { decodeName } from './names.ts'
import { keysOfList, valueOfKey } from './routing-keys.ts'

const reasons: Readonly<Record<DeathReason, string>> = {
  rejected: 'rejected',
  failed: 'delivery_limit',
  expired: 'expired',
  length: 'maxlen',
}

/**
 * Returns the properties with the deaths, of which there is at least one, the newest first. They have no `expiration` any
 * more, so that nobody who publishes the message again lets it expire again. `topic` is the present routing key.
 */
export function withDeaths(properties: Uint8Array, deaths: readonly Death[], topic: string): Uint8Array {
  const { expiration, headers = {} } = readProperties(properties)
  // A client that publishes a dead letter again sends its headers along, and the counts go on.
  const former = (Array.isArray(headers['x-death']) ? headers['x-death'] : []).filter(isTable)
  const keys = Array.isArray(headers.CC) ? keysOfList(headers.CC) : []
  const rows = deaths.map((death) => rowOf(death, former, expiration, keys))
  const others = former.filter((row) => !rows.some((each) => isSame(each, row)))
  const oldest = rows[deaths.findIndex(({ isFirst }) => isFirst)] ?? rows.at(-1)!
  const first = headers['x-first-death-reason'] === undefined ? placeOf('first', oldest) : {}
  // The key of the dead-letter exchange counts in place of all keys that the publisher gave.
  const died = deaths.find(({ isFirst }) => isFirst)
  const hasNewKey = died !== undefined && (died.topic ?? died.queue) !== topic
  const kept = hasNewKey ? { CC: undefined } : {}
  const edited = editHeaders(properties, {
    ...kept,
    'x-death': [...rows, ...others],
    ...first,
    ...placeOf('last', rows[0]!),
  })
  return expiration === undefined ? edited : editProperties(edited, { expiration: undefined })
}

/** `keys`: those that the publisher gave beside the routing key. */
function rowOf(death: Death, former: readonly Table[], expiration: string | undefined, keys: readonly string[]): Table {
  const { count, exchange, firstWallMs, isFirst, queue, reason, topic = queue, wallMs } = death
  const row = {
    // Clients expect 64 bits.
    count: BigInt(count),
    // A message that was sent to the queue alone has the name of the queue as its topic.
    exchange: decodeName(exchange ?? (topic === queue ? '' : 'amq.topic')),
    queue: decodeName(queue),
    reason: reasons[reason],
    'routing-keys': [topic === queue ? decodeName(topic) : topic, ...(isFirst ? keys : [])].map(valueOfKey),
    time: new Date(firstWallMs ?? wallMs),
    ...(isFirst && expiration !== undefined && { 'original-expiration': expiration }),
  }
  const known = former.find((each) => isSame(each, row))
  return known === undefined ? row : { ...known, count: row.count + countOf(known) }
}

function isSame(row: Table, other: Table): boolean {
  return row.queue === other.queue && row.reason === other.reason
}

function countOf({ count }: Table): bigint {
  return typeof count === 'bigint' || Number.isSafeInteger(count) ? BigInt(count as number | bigint) : 0n
}

/** The headers that tell one of the deaths without a list. */
function placeOf(which: 'first' | 'last', { exchange, queue, reason }: Table): Table {
  return {
    [`x-${which}-death-exchange`]: exchange!,
    [`x-${which}-death-queue`]: queue!,
    [`x-${which}-death-reason`]: reason!,
  }
}

function isTable(value: Value): value is Table {
  const isObject = typeof value === 'object' && value !== null
  return isObject && Object.getPrototypeOf(value) === Object.prototype
}
