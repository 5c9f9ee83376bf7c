/** Commands on one set, and SMOVE. */

import { integerFrom, isInteger } from '../base/arguments.ts'
import { syntaxError } from '../base/errors.ts'
import { ELEMENT_UNITS, type Meter, STEP_UNITS } from '../base/meter.ts'
import { Aggregate, type Reply } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommands } from '../keyspace.ts'
import { ascending } from '../values/ranked-tree.ts'
import type { SetValue } from '../values/value.ts'
import { chargeMember, notPositive, pickRandom, removal, signedCount } from './collections.ts'
import { firstAndRest, READ_WRITE, reading, type Strings, WRITE, writing } from './rows.ts'

const SORTED_INTEGERS_MAX = 512

/** Redis returns a small set of integers sorted. It does not promise that order, but programs rely on it. */
export function inReplyOrder(meter: Meter, names: Strings): Strings {
  if (names.length > SORTED_INTEGERS_MAX || !names.every(isInteger)) return names
  meter.charge(ELEMENT_UNITS * names.length)
  return names.map(BigInt).sort(ascending).map(String)
}

export function setReply(meter: Meter, set: SetValue | undefined): Reply {
  meter.charge(STEP_UNITS * (set?.size ?? 0))
  return new Aggregate('set', inReplyOrder(meter, set?.slice(0, set.size) ?? []))
}

function add(keyspace: Keyspace, key: string, names: Strings): number {
  keyspace.meter.charge(ELEMENT_UNITS * names.length)
  const old = keyspace.read(key, 'set')
  if (names.every((name) => old?.has(name))) return 0
  const set = keyspace.write(key, 'set')
  return names.filter((name) => set.add(name)).length
}

function memberships(keyspace: Keyspace, args: Strings): number[] {
  keyspace.meter.charge(ELEMENT_UNITS * (args.length - 2))
  const set = keyspace.read(args[1]!, 'set')
  return args.slice(2).map((name) => (set?.has(name) ? 1 : 0))
}

function move(keyspace: Keyspace, [, source, target, name]: Strings): Reply {
  keyspace.meter.charge(ELEMENT_UNITS)
  const set = keyspace.read(source!, 'set')
  if (set === undefined) return 0
  // This read only checks the type. SMOVE fails if its target is not a set, even if the source lacks the member.
  keyspace.read(target!, 'set')
  if (!set.has(name!)) return 0
  if (source === target) return 1
  add(keyspace, target!, [name!])
  keyspace.write(source!, 'set').delete(name!)
  return 1
}

function pop(keyspace: Keyspace, args: Strings): Reply {
  if (args.length > 3) throw syntaxError
  const count = integerFrom(0, args[2] ?? '1', notPositive)
  const names = pickRandom(keyspace, keyspace.read(args[1]!, 'set'), count)
  if (names.length > 0) {
    for (const name of names) chargeMember(keyspace.meter, name)
    const set = keyspace.write(args[1]!, 'set')
    for (const name of names) set.delete(name)
  }
  return args.length === 2 ? (names[0] ?? null) : new Aggregate('set', names)
}

function randomMembers(keyspace: Keyspace, args: Strings): Reply {
  if (args.length > 3) throw syntaxError
  const count = signedCount(args[2] ?? '1')
  const names = pickRandom(keyspace, keyspace.read(args[1]!, 'set'), count)
  return args.length === 2 ? (names[0] ?? null) : names
}

export const setCommands: KeyspaceCommands = {
  SADD: writing(-3, (keyspace, args) => add(keyspace, args[1]!, args.slice(2))),
  SREM: removal('set'),
  SCARD: reading(2, (keyspace, args) => keyspace.read(args[1]!, 'set')?.size ?? 0),
  SISMEMBER: reading(3, (keyspace, args) => memberships(keyspace, args)[0]!),
  SMISMEMBER: reading(-3, memberships),
  SMEMBERS: reading(2, (keyspace, args) => setReply(keyspace.meter, keyspace.read(args[1]!, 'set'))),
  SMOVE: writing(4, move, { keys: [1, 2], needs: firstAndRest(READ_WRITE, WRITE) }),
  SPOP: writing(-2, pop, { needs: READ_WRITE }),
  SRANDMEMBER: reading(-2, randomMembers),
}
