/** Commands on hashes. A hash is one value, so each change writes all of its fields. */

import type { Args } from '../arguments.ts'
import { Aggregate, type Reply } from '../codec/replies.ts'
import type { Answer, Commands, Plan, PlannedCommand } from '../command.ts'
import { succeeded, wrongArity, wrongType } from '../errors.ts'
import type { Current } from '../execution/reads.ts'
import { hashOf, messageOfFields } from '../mapping.ts'
import { describing } from './describe.ts'

/** Each field with its value, by the field's bytes as Latin-1. */
type Hash = Map<string, readonly [Uint8Array, Uint8Array]>

function textOf({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1')
}

function checkedHash(current: Current): Hash {
  const fields = current.is === 'value' ? hashOf(current.message) : current.is === 'none' ? [] : undefined
  if (fields === undefined) throw wrongType
  const hash: Hash = new Map()
  for (let i = 0; i < fields.length; i += 2) hash.set(textOf(fields[i]!), [fields[i]!, fields[i + 1]!])
  return hash
}

function reading(arity: number, reply: (hash: Hash, args: Args) => Reply): PlannedCommand {
  return describing(async (key, reads, args) => reply(checkedHash(await reads.current(key)), args), arity)
}

function store(plan: Plan, name: string, hash: Hash, reply: Reply): Answer {
  const result =
    hash.size === 0
      ? plan.add({ type: 'expire', name, ttlMs: 0, when: [] })
      : plan.add({ type: 'put', name, ttlMs: 'kept', count: 1 }, [messageOfFields([...hash.values()].flat())])
  return () => {
    succeeded(result())
    return reply
  }
}

/** Returns the number of new fields. */
function setFields(hash: Hash, args: Args): number {
  const { size } = hash
  for (let i = 2; i < args.length; i += 2) hash.set(textOf(args[i]!), [args[i]!, args[i + 1]!])
  return hash.size - size
}

export const hashCommands: Commands = {
  HGET: reading(3, (hash, args) => hash.get(textOf(args[2]!))?.[1] ?? null),
  HGETALL: reading(2, (hash) => new Aggregate('map', [...hash.values()].flat())),
  HSET: {
    arity: -4,
    keys: [1, 1],
    flags: ['write'],
    async plan(plan, args) {
      if (args.length % 2 === 1) throw wrongArity('hset')
      const name = plan.name(args[1])
      const hash = checkedHash(await plan.current(name))
      // Consecutive commands for one hash write it once.
      const all = [args, ...plan.takeFollowing((other) => other.length % 2 === 0 && other[1]!.equals(args[1]!))]
      const added = all.map((each) => setFields(hash, each))
      return store(plan, name, hash, new Aggregate('sequence', added))
    },
  },
  HDEL: {
    arity: -3,
    keys: [1, 1],
    flags: ['write'],
    async plan(plan, args) {
      const name = plan.name(args[1])
      const hash = checkedHash(await plan.current(name))
      const count = args.slice(2).filter((field) => hash.delete(textOf(field))).length
      return count === 0 ? () => 0 : store(plan, name, hash, count)
    },
  },
}
