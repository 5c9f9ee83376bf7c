/** Builds the header `x-death`, a message's dead-letter history, in RabbitMQ's format. */

import { amqpDeathReasons, deathHeadersOf } from '../../../../wire/frames/death-headers.ts'
import type { DeadLetterNotice } from '../../../../wire/frames/deliver.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import { editHeaders, editProperties, readProperties } from '../codec/properties.ts'
import type { Table, Value } from '../codec/types.ts'
import { keysOfList, valueOfKey } from './routing-keys.ts'

/**
 * Adds the dead-letter records (at least one, newest first) to the properties. Removes `expiration`, so that the
 * message does not expire again if it is republished. `topic` is the current routing key.
 */
export function withDeadLetterRecords(
  host: Namespace,
  properties: Uint8Array,
  deaths: readonly DeadLetterNotice[],
  topic: string,
): Uint8Array {
  const { expiration, headers = {} } = readProperties(properties)
  // If a client has republished a dead letter, it already has an `x-death` header. Continue that header's counts.
  const previous = (Array.isArray(headers['x-death']) ? headers['x-death'] : []).filter(isTable)
  const keys = Array.isArray(headers.CC) ? keysOfList(headers.CC) : []
  const rows = deaths.map((death) => rowOf(host, death, previous, expiration, keys))
  const others = previous.filter((row) => !rows.some((each) => isSame(each, row)))
  const oldest = rows[deaths.findIndex(({ isFirst }) => isFirst)] ?? rows.at(-1)!
  const first = headers['x-first-death-reason'] === undefined ? deathHeadersOf('first', oldest) : {}
  // A dead-letter routing key replaces all of the publisher's routing keys, so the header `CC` is then removed.
  const died = deaths.find(({ isFirst }) => isFirst)
  const hasNewKey = died !== undefined && (died.topic ?? died.queue) !== topic
  const kept = hasNewKey ? { CC: undefined } : {}
  const edited = editHeaders(properties, {
    ...kept,
    'x-death': [...rows, ...others],
    ...first,
    ...deathHeadersOf('last', rows[0]!),
  })
  return expiration === undefined ? edited : editProperties(edited, { expiration: undefined })
}

/** Builds one entry of the header `x-death`. `keys` are the routing keys in the publisher's `CC` header. */
function rowOf(
  host: Namespace,
  death: DeadLetterNotice,
  previous: readonly Table[],
  expiration: string | undefined,
  keys: readonly string[],
): Table {
  const { count, exchange, firstWallMs, isFirst, queue, reason, topic = queue, wallMs } = death
  // A message that was sent directly to the queue has the queue's name as its topic.
  const source = exchange ?? (topic === queue ? '' : 'amq.topic')
  const row = {
    // The count is a bigint, since clients expect a 64-bit integer.
    count: BigInt(count),
    exchange: host.localExchange(source),
    queue: host.localName(queue),
    reason: amqpDeathReasons[reason],
    'routing-keys': [source === '' ? host.localName(topic) : topic, ...(isFirst ? keys : [])].map(valueOfKey),
    time: new Date(firstWallMs ?? wallMs),
    ...(isFirst && expiration !== undefined && { 'original-expiration': expiration }),
  }
  const known = previous.find((each) => isSame(each, row))
  return known === undefined ? row : { ...known, count: row.count + countOf(known) }
}

function isSame(row: Table, other: Table): boolean {
  return row.queue === other.queue && row.reason === other.reason
}

function countOf({ count }: Table): bigint {
  return typeof count === 'bigint' || Number.isSafeInteger(count) ? BigInt(count as number | bigint) : 0n
}

function isTable(value: Value): value is Table {
  const isObject = typeof value === 'object' && value !== null
  return isObject && Object.getPrototypeOf(value) === Object.prototype
}
