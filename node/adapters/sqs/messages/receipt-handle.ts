/**
 * A receipt handle is the receipt of a detached delivery as text. It needs no signature, since the cluster checks the
 * caller's permission for the queue. It begins with a letter, so that no command line takes it for a flag.
 */

import * as z from 'zod'
import type { Receipt } from '../../../../wire/model/detached.ts'
import { hasLoneSurrogate } from '../../../../wire/model/name-checks.ts'
import { AwsError, quoted } from '../codec/errors.ts'

/** The letter stands for the format of the handle, and the digit for the Raft group of the queue. */
const PREFIX = 'R0'
const CHARACTERS_MAX = 4_096

const [positive, count] = [z.int().min(1), z.int().min(0)]
const name = z.string().refine((value) => !hasLoneSurrogate(value))
const layout = z.tuple([
  positive,
  positive,
  positive,
  positive,
  z.strictObject({
    index: count,
    position: count,
    orderIndex: count.exactOptional(),
    orderNumber: count.exactOptional(),
    key: name.exactOptional(),
    level: count.exactOptional(),
    list: name.exactOptional(),
  }),
])

export function receiptHandleOf({ queue, consumer, delivery, attempt, message }: Receipt): string {
  return PREFIX + Buffer.from(JSON.stringify([queue, consumer, delivery, attempt, message])).toString('base64url')
}

export function receiptOf(handle: string): Receipt {
  try {
    if (!handle.startsWith(PREFIX) || handle.length > CHARACTERS_MAX) throw invalidHandle(handle)
    const json = Buffer.from(handle.slice(PREFIX.length), 'base64url').toString()
    const [queue, consumer, delivery, attempt, message] = layout.parse(JSON.parse(json))
    return { queue, consumer, delivery, attempt, message }
  } catch {
    throw invalidHandle(handle)
  }
}

function invalidHandle(handle: string): AwsError {
  return new AwsError('ReceiptHandleIsInvalid', `${quoted(handle)} is not a receipt handle.`)
}
