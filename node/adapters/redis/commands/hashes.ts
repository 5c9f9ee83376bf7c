/**
 * Commands on hashes that are stored in the log instead of in memory. Such a hash is stored as one value, so each
 * change rewrites all of its fields.
 */

import { type Args, int64, word } from '../../../redis-keyspace/base/arguments.ts'
import { error, succeeded, wrongArity, wrongType } from '../../../redis-keyspace/base/errors.ts'
import { checkedSum } from '../../../redis-keyspace/base/numbers.ts'
import { Aggregate, OK, type Reply } from '../../../redis-keyspace/base/replies.ts'
import { type Answer, type Commands, type Plan, type PlannedCommand, sharedWriting } from '../command.ts'
import { type Current, ReplySize } from '../execution/reads.ts'
import { hashOf, messageOfFields } from '../mapping.ts'
import { describing } from './describe.ts'

/** The name and value of each field. The map's key is the name, decoded as Latin-1. */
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

/** Returns the number of fields that are new. */
function setFields(hash: Hash, args: Args): number {
  const { size } = hash
  for (let i = 2; i < args.length; i += 2) hash.set(textOf(args[i]!), [args[i]!, args[i + 1]!])
  return hash.size - size
}

/** Defines HSET or HMSET. `reply` gets the number of new fields. */
function setting(reply: (added: number) => Reply): PlannedCommand {
  return {
    arity: -4,
    ...sharedWriting,
    async plan(plan, args) {
      if (args.length % 2 === 1) throw wrongArity(word(args[0]))
      const name = plan.name(args[1])
      const hash = checkedHash(await plan.current(name))
      // Consecutive HSETs or HMSETs for the same key are merged, so that the whole hash is written only once.
      const all = [args, ...plan.mergeFollowing((other) => other.length % 2 === 0 && other[1]!.equals(args[1]!))]
      const replies = all.map((each) => reply(setFields(hash, each)))
      return store(plan, name, hash, new Aggregate('sequence', replies))
    },
  }
}

function fieldValue(hash: Hash, field: Buffer): Uint8Array | null {
  return hash.get(textOf(field))?.[1] ?? null
}

const notAnIntegerField = error('hash value is not an integer')

export const hashCommands: Commands = {
  HGET: reading(3, (hash, args) => fieldValue(hash, args[2]!)),
  HMGET: reading(-3, (hash, args) => {
    // The size of the reply is checked, since HMGET may repeat a field so often that it is far larger than the hash.
    const [values, size] = [args.slice(2).map((field) => fieldValue(hash, field)), new ReplySize()]
    for (const value of values) size.add(value?.length ?? 0)
    return values
  }),
  HEXISTS: reading(3, (hash, args) => Number(hash.has(textOf(args[2]!)))),
  HGETALL: reading(2, (hash) => new Aggregate('map', [...hash.values()].flat())),
  HSET: setting((added) => added),
  HMSET: setting(() => OK),
  HINCRBY: {
    arity: 4,
    ...sharedWriting,
    async plan(plan, [, key, field, increment]) {
      const [by, name] = [int64(increment!), plan.name(key)]
      const hash = checkedHash(await plan.current(name, true))
      const old = fieldValue(hash, field!)
      const sum = checkedSum(old === null ? 0n : int64(old, notAnIntegerField), by)
      hash.set(textOf(field!), [field!, Buffer.from(String(sum))])
      return store(plan, name, hash, sum)
    },
  },
  HDEL: {
    arity: -3,
    ...sharedWriting,
    async plan(plan, args) {
      const name = plan.name(args[1])
      const hash = checkedHash(await plan.current(name))
      const count = args.slice(2).filter((field) => hash.delete(textOf(field))).length
      return count === 0 ? () => 0 : store(plan, name, hash, count)
    },
  },
}
