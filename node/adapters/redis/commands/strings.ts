/** Commands on Redis strings that are stored on disk, such as large ones. node/redis-keyspace/ serves those in memory. */

import type { Operation } from '../../../../wire/redis/operations.ts'
import { type Args, int64 } from '../../../redis-keyspace/base/arguments.ts'
import { error, refusal, succeeded, wrongType } from '../../../redis-keyspace/base/errors.ts'
import { checkedSum } from '../../../redis-keyspace/base/numbers.ts'
import { OK } from '../../../redis-keyspace/base/replies.ts'
import { setOptions } from '../../../redis-keyspace/commands/strings.ts'
import { type Answer, type Commands, type Plan, type PlannedCommand, sharedWriting } from '../command.ts'
import { type Current, ReplySize } from '../execution/reads.ts'
import { hashOf, messageOfString, stringOf } from '../mapping.ts'
import { describing, describingAll } from './describe.ts'
import { checkedTtl } from './keys.ts'

type Ttl = Operation<'put'>['ttlMs']

const cannotReplace = refusal('a string cannot replace a queue or a stream on disk: use another key')

/** Returns the key's string value: null if the key is missing, and undefined if it has another type. */
function asString(current: Current): Uint8Array | null | undefined {
  if (current.is !== 'value') return current.is === 'none' ? null : undefined
  return hashOf(current.message) === undefined ? stringOf(current.message) : undefined
}

function checkedString(current: Current): Uint8Array | null {
  const value = asString(current)
  if (value === undefined) throw wrongType
  return value
}

/** A TTL of 0 deletes the key at once. Returns a function that throws if the write has failed. */
function put(plan: Plan, name: string, value: Uint8Array, ttlMs: Ttl): () => void {
  const result = plan.add({ type: 'put', name, ttlMs: ttlMs || undefined, count: 1 }, [messageOfString(value)])
  if (ttlMs === 0) plan.add({ type: 'expire', name, ttlMs, when: [], isChained: true })
  return () => succeeded(result(), { wrongKind: cannotReplace })
}

function set(plan: Plan, args: Args): Answer | Promise<Answer> {
  // A SET without options needs no clock.
  const nowMs = args.length > 3 ? plan.connection.services.host.cluster.now() : 0
  const { when, returnsOld, expiryMs } = setOptions(args, nowMs)
  const ttlMs =
    expiryMs === 'kept'
      ? expiryMs
      : Number.isFinite(expiryMs)
        ? checkedTtl(Math.max(0, expiryMs - nowMs), args[0]!)
        : undefined
  const name = plan.name(args[1])
  const write = (old?: Uint8Array | null): Answer => {
    const check = put(plan, name, args[2]!, ttlMs)
    return () => {
      check()
      return old === undefined ? OK : old
    }
  }
  if (when === undefined && !returnsOld) return write()
  return plan.current(name, returnsOld).then((current) => {
    const old = returnsOld ? checkedString(current) : undefined
    // No Redis client holds this key, and DEL would not free it. The write fails, and says why.
    if (current.is === 'other' && plan.reads.view.isForeignKey(name)) return write()
    return when === (current.is === 'none' ? 'XX' : 'NX') ? () => old ?? null : write(old)
  })
}

function setWithTtl(option: 'EX' | 'PX'): PlannedCommand {
  return {
    arity: 4,
    valueAt: 3,
    ...sharedWriting,
    plan: (plan, [command, key, ttl, value]) => set(plan, [command!, key!, value!, Buffer.from(option), ttl!]),
  }
}

function negated(value: bigint): bigint {
  if (BigInt.asIntN(64, -value) !== -value) throw error('decrement would overflow')
  return -value
}

async function increment(plan: Plan, key: Buffer, by: bigint): Promise<Answer> {
  const name = plan.name(key)
  const old = checkedString(await plan.current(name, true))
  const sum = checkedSum(old === null ? 0n : int64(old), by)
  const check = put(plan, name, Buffer.from(String(sum)), 'kept')
  return () => {
    check()
    return sum
  }
}

export const stringCommands: Commands = {
  GET: describing(async (key, reads) => checkedString(await reads.current(key))),
  MGET: describingAll(async (keys, reads) => {
    const [values, size] = [[] as (Uint8Array | null)[], new ReplySize()]
    for (const key of keys) values.push(asString(await reads.current(key, size)) ?? null)
    return values
  }),
  SET: { arity: -3, valueAt: 2, ...sharedWriting, plan: set },
  SETEX: setWithTtl('EX'),
  PSETEX: setWithTtl('PX'),
  SETNX: {
    valueAt: 2,
    arity: 3,
    ...sharedWriting,
    async plan(plan, args) {
      const answer = await set(plan, [...args, Buffer.from('NX')])
      return () => Number(answer() === OK)
    },
  },
  GETDEL: {
    arity: 2,
    ...sharedWriting,
    async plan(plan, args) {
      const name = plan.name(args[1])
      const old = checkedString(await plan.current(name, true))
      if (old === null) return () => null
      const result = plan.add({ type: 'expire', name, ttlMs: 0, when: [] })
      return () => (succeeded(result()).count > 0 ? old : null)
    },
  },
  INCR: { arity: 2, ...sharedWriting, plan: (plan, args) => increment(plan, args[1]!, 1n) },
  INCRBY: { arity: 3, ...sharedWriting, plan: (plan, args) => increment(plan, args[1]!, int64(args[2]!)) },
  DECR: { arity: 2, ...sharedWriting, plan: (plan, args) => increment(plan, args[1]!, -1n) },
  DECRBY: { arity: 3, ...sharedWriting, plan: (plan, args) => increment(plan, args[1]!, negated(int64(args[2]!))) },
}
