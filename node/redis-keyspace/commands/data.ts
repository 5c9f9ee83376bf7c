/**
 * The table of all Redis commands that read or write keys. It serves the commands of clients, the calls of scripts, and
 * reads from the local replica.
 */

import type { KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import { bitCommands } from './bits.ts'
import { expiryCommands } from './expiry.ts'
import { fieldTtlCommands } from './field-ttls.ts'
import { groupCommands } from './groups.ts'
import { hashCommands } from './hashes.ts'
import { hyperLogLogCommands } from './hyperloglogs.ts'
import { keyCommands } from './keys.ts'
import { listCommands } from './lists.ts'
import { scanCommands } from './scans.ts'
import { setAlgebraCommands } from './set-algebra.ts'
import { setCommands } from './sets.ts'
import { sortedSetRangeCommands } from './sorted-set-ranges.ts'
import { sortedSetCommands } from './sorted-sets.ts'
import { streamCommands } from './streams.ts'
import { stringCommands } from './strings.ts'

/** The data commands by name. The object has no prototype, so looking up a name from a client is safe. */
export const dataCommands: KeyspaceCommands = Object.assign(
  Object.create(null),
  keyCommands,
  expiryCommands,
  scanCommands,
  stringCommands,
  bitCommands,
  hyperLogLogCommands,
  hashCommands,
  fieldTtlCommands,
  setCommands,
  setAlgebraCommands,
  sortedSetCommands,
  sortedSetRangeCommands,
  listCommands,
  streamCommands,
  groupCommands,
)

/** Returns the keys among a command's arguments, in the order that its permission check expects. Never throws. */
export function keysOf({ keys, findKeys }: KeyspaceCommand, args: readonly string[]): readonly string[] {
  if (findKeys !== undefined) return findKeys(args)
  if (keys === undefined) return []
  const [first, last, step = 1] = keys
  const range = args.slice(first, (last < 0 ? args.length + last : last) + 1)
  return step === 1 ? range : range.filter((_, i) => i % step === 0)
}
