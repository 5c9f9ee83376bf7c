/** Commands on HyperLogLogs, which are strings that estimate how many distinct elements were added to them. */

import { ELEMENT_UNITS } from '../base/meter.ts'
import { OK, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommands } from '../keyspace.ts'
import { estimate, placeOf, REGISTERS } from '../values/hyperloglog.ts'
import {
  cachedCountOf,
  checkHeader,
  decode,
  denseRegister,
  EMPTY_HYPERLOGLOG,
  encode,
  isDense,
  withDenseRegisters,
} from '../values/hyperloglog-format.ts'
import { firstAndRest, READ, reading, type Strings, WRITE, writing } from './rows.ts'

/** The cost of decoding, encoding or counting all registers once. */
const PASS_UNITS = REGISTERS
/** A byte of a sparse value sets up to this many registers. */
const DECODE_UNITS_PER_BYTE = 4
const HASH_UNITS_PER_BYTE = 8

function read(keyspace: Keyspace, key: string): string | undefined {
  const value = keyspace.read(key, 'string')
  if (value !== undefined) checkHeader(value)
  return value
}

/** Charges for decoding the values, and for one more pass over the result. */
function unionOf({ meter }: Keyspace, values: readonly string[]): Uint8Array {
  meter.charge(PASS_UNITS)
  for (const { length } of values) meter.charge(Math.min(PASS_UNITS, DECODE_UNITS_PER_BYTE * length))
  return decode(values)
}

function add(keyspace: Keyspace, args: Strings): Reply {
  const old = read(keyspace, args[1]!)
  let value = old ?? EMPTY_HYPERLOGLOG
  // A dense value is not decoded, since most elements change nothing in it.
  const registers = isDense(value) || args.length === 2 ? undefined : unionOf(keyspace, [value])
  const raised = new Map<number, number>()
  for (const element of args.slice(2)) {
    keyspace.meter.charge(2 * ELEMENT_UNITS + HASH_UNITS_PER_BYTE * element.length)
    const [index, rank] = placeOf(element)
    if (rank > (raised.get(index) ?? registers?.[index] ?? denseRegister(value, index))) raised.set(index, rank)
  }
  if (raised.size > 0 && registers !== undefined) {
    for (const [index, rank] of raised) registers[index] = rank
    value = encode(value, registers, true)
  } else if (raised.size > 0) {
    keyspace.meter.chargeBytes(value.length)
    value = withDenseRegisters(value, raised)
  } else if (old !== undefined) return 0
  keyspace.set(args[1]!, value, 'kept')
  return 1
}

/** Unlike in Redis, the count is not written to the value's cache. So this is a read, which needs no log entry. */
function count(keyspace: Keyspace, args: Strings): Reply {
  const values = args.slice(1).flatMap((key) => read(keyspace, key) ?? [])
  if (values.length === 0) return 0
  return (args.length === 2 ? cachedCountOf(values[0]!) : undefined) ?? estimate(unionOf(keyspace, values))
}

function merge(keyspace: Keyspace, args: Strings): Reply {
  const values = args.slice(1).map((key) => read(keyspace, key) ?? EMPTY_HYPERLOGLOG)
  keyspace.set(args[1]!, encode(values[0]!, unionOf(keyspace, values), !values.some(isDense)), 'kept')
  return OK
}

export const hyperLogLogCommands: KeyspaceCommands = {
  PFADD: writing(-2, add, { since: 9 }),
  PFCOUNT: reading(-2, count, { since: 9, keys: [1, -1] }),
  PFMERGE: writing(-2, merge, { since: 9, keys: [1, -1], needs: firstAndRest(WRITE, READ) }),
}
