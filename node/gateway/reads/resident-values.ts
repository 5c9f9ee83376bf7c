/** Turns the resident strings and hashes of Redis into messages, for the readers of their store. */
import type { Clock } from '../../../raft/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import { limits } from '../../../wire/limits.ts'
import { deliveredDestination } from '../../../wire/model/destination.ts'
import { VALUE_STORE } from '../../../wire/model/names.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import { runInSlices } from '../../base/time-slice.ts'
import type { PlannedRange } from '../../machine/index.ts'
import { encodeValue } from '../../redis-keyspace/values/message.ts'
import { bytesOf } from '../../redis-keyspace/values/value.ts'

const { topic, exchange } = deliveredDestination(storeDestination(VALUE_STORE))

/** Encodes an in-memory Redis string or hash as a delivery. Undefined if the value is too large for a message. */
export async function residentMessageOf(
  clock: Clock,
  { key, wallMs, value }: NonNullable<PlannedRange['resident']>,
  offset: number,
): Promise<OutgoingDelivery | undefined> {
  const message = bytesOf(value) > limits.messageBytesMax ? undefined : await runInSlices(clock, encodeValue(value))
  if (message === undefined || message.length > limits.messageBytesMax) return undefined
  return { session: 0, sequence: offset, wallMs, topic, exchange, attempt: 1, message, key }
}

export function valueTooLargeError(key: string): MeshError {
  return new MeshError(
    'PayloadTooLarge',
    `the value of the key '${key}' of '${VALUE_STORE}' exceeds the ${limits.messageBytesMax} bytes of a message; read it with a Redis client`,
  )
}
