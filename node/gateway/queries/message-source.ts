/**
 * Shared parts of the queries that look up individual messages: their access to the state and the log, their time
 * limit, and their cursor format.
 */
import type { Clock } from '../../../raft/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import type { Machine } from '../../machine/index.ts'
import type { BodyReader } from '../../replica/body-reader.ts'
import type { PartitionReader } from '../reads/partition-reader.ts'

/** How long one query may search for messages before it answers with a cursor to continue from, in milliseconds. */
export const SEARCH_MS = 1_000

export interface MessageSource {
  readonly machine: Machine
  readonly bodies: BodyReader
  readonly partitions: Pick<PartitionReader, 'read'>
  readonly clock: Clock
}

export function cursorText(kind: string, numbers: readonly number[]): string {
  return [kind, ...numbers].join('_')
}

/** Throws MeshError Validation if the cursor is of another kind, or has fewer than `count` numbers. */
export function readCursor(text: string, kind: string, count: number): number[] {
  const [found, ...rest] = text.split('_', count + 2 * limits.namedMessagesMax)
  const numbers = rest.map(Number)
  if (found === kind && numbers.length >= count && numbers.every(Number.isFinite)) return numbers
  throw new MeshError('Validation', `after is not the 'next' of an earlier page of ${kind} messages`)
}
