/** The clients of Redis: pipelines and transactions, a reliable worker on a list, a consumer group, expiry, and scripts. */
import { Violation } from '../../simulation/violation.ts'
import { CallFailed, type Command } from './connections.ts'
import { checkReadable, type History, type Written } from './history.ts'
import { type Context, EVENTS, GROUP, JOBS, once, type Role, STREAMS, several } from './role.ts'

export const SHORT_TTL_MS = 1_000

type Entry = [id: string, fields: [name: string, value: string]]

const xadd = ({ target, body }: Written): Command => ['XADD', target, '*', 'body', body]
const lpush = ({ target, body }: Written): Command => ['LPUSH', target, body]

/** An error reply always means that the command was not applied. */
function record(history: History, message: Written, reply: unknown): void {
  if (reply instanceof CallFailed) history.refuse([message])
  else history.confirm([message])
}

export const redisWriter: Role =
  ({ redis, history, random, create }) =>
  () =>
    redis.use(async (client) => {
      const messages = create(...several(random, 6, [...STREAMS, JOBS]))
      const commands = messages.map((message) => (message.target === JOBS ? lpush(message) : xadd(message)))
      if (random.chance(0.6)) {
        client.send(commands)
        for (const message of messages) record(history, message, await client.reply())
        if (messages[0]!.outcome === 'confirmed') history.counts.redisPipelines++
        return
      }
      history.atomic.push(messages)
      const replies = await client.transact(commands)
      if (replies instanceof CallFailed) return history.refuse(messages)
      for (const [i, message] of messages.entries()) record(history, message, replies[i])
      history.counts.redisTransactions++
    })

/** Moves a job to a list of its own, and then removes it or gives it back. */
export const redisWorker: Role = ({ name, redis, history, random }) => {
  const processing = `processing-${name}`
  history.queues.add(processing)
  return () =>
    redis.use(async (client) => {
      const since = history.time
      const body = await client.call<string | null>(
        'BLMOVE',
        JOBS,
        processing,
        'RIGHT',
        'LEFT',
        random.pick([0.1, 1.5]),
      )
      if (body === null) return
      const job = history.receive(body, since)
      history.counts.redisMoves++
      const remove = ['LREM', processing, 1, body]
      if (random.chance(0.5)) {
        job.mayBeRemoved = true
        if ((await client.call(...remove)) !== 1) {
          throw new Violation('a confirmed message stays readable', `${processing} lacks ${job.id}`)
        }
        return history.removed(job)
      }
      const toFront = random.chance(0.7)
      const replies = await client.transact([remove, [toFront ? 'RPUSH' : 'LPUSH', JOBS, body]])
      if (replies instanceof CallFailed) throw replies
      if (toFront) history.counts.frontPushes++
    })
}

export async function createGroup({ redis }: Context): Promise<void> {
  await redis.use((client) =>
    client.call('XGROUP', 'CREATE', EVENTS, GROUP, 0, 'MKSTREAM').catch((error: Error) => {
      if (!error.message.startsWith('BUSYGROUP')) throw error
    }),
  )
}

/** Reads new entries or claims pending ones, and resolves with their number. Entries count once they are processed. */
export function consumeGroup(
  { name, redis, history }: Context,
  kind: 'new' | 'pending',
  count: number,
  abandons = false,
) {
  return redis.use(async (client) => {
    const read = ['XREADGROUP', 'GROUP', GROUP, name, 'COUNT', count, 'BLOCK', 200, 'STREAMS', EVENTS, '>']
    const entries =
      kind === 'new'
        ? ((await client.call<[string, Entry[]][] | null>(...read))?.[0]?.[1] ?? [])
        : (await client.call<[string, Entry[]]>('XAUTOCLAIM', EVENTS, GROUP, name, 0, 0, 'COUNT', count))[1]
    const messages = entries.map(([, fields]) => history.read(fields[1]))
    if (abandons || entries.length === 0) return entries.length
    for (const message of messages) history.consumed.redis.add(message)
    await client.call('XACK', EVENTS, GROUP, ...entries.map(([id]) => id))
    return entries.length
  })
}

export const redisMember: Role = (context) => {
  const { history, random } = context
  const subscribe = once(() => createGroup(context))
  return async () => {
    await subscribe()
    const kind = random.chance(0.8) ? 'new' : 'pending'
    if ((await consumeGroup(context, kind, 1 + random.below(10), random.chance(0.2))) > 0)
      history.counts.redisGroupReads++
  }
}

export async function readWithRedis({ redis, history }: Context, stream: string): Promise<Written[]> {
  const entries = await redis.use((client) => client.call<Entry[]>('XRANGE', stream, '-', '+'))
  return entries.map(([, fields]) => history.read(fields[1]))
}

/** Outlasts the jumps of a majority's clocks by hours, which count as an outage if the leader changes meanwhile. */
const LONG_TTL_SECONDS = 30 * 24 * 3_600

/** Gives a new list or stream a short TTL. The key must expire, unless the TTL is removed or extended in time. */
export const redisExpirer: Role = ({ name, redis, history, random, create }) => {
  let keys = 0
  return async () => {
    const key = `reply-${name}-${++keys}`
    const isList = random.chance(0.7)
    const message = create(key)[0]!
    message.mayBeRemoved = true
    await redis.use(async (client) => {
      const replies = await client.transact([isList ? lpush(message) : xadd(message), ['PEXPIRE', key, SHORT_TTL_MS]])
      if (replies instanceof CallFailed) throw replies
      record(history, message, replies[0])
      history.counts.expiries++
      if (random.chance(0.6)) return void history.expiring.add(key)
      if ((await client.call(...(random.chance(0.5) ? ['PERSIST', key] : ['EXPIRE', key, LONG_TTL_SECONDS]))) !== 1)
        return
      message.mayBeRemoved = false
      history[isList ? 'queues' : 'streams'].add(key)
    })
  }
}

/** A key that is too long undoes the script between its two pushes. */
const PUSH_TWO = `redis.call('RPUSH', KEYS[1], ARGV[1])
  redis.pcall('INCR', KEYS[2])
  return redis.call('RPUSH', KEYS[1], ARGV[2])`
const READ_ALL = "return redis.call('LRANGE', KEYS[1], 0, -1)"

/** Pushes to lists directly and in scripts, which convert them. Each confirmed element must stay in its place, once. */
export const redisScripter: Role = ({ name, redis, history, random, create }) => {
  const lists: Written[][] = [[]]
  return () =>
    redis.use(async (client) => {
      if (random.chance(0.2)) lists.push([])
      const number = random.chance(0.7) ? lists.length - 1 : random.below(lists.length)
      const [key, written] = [`scripted-${name}-${number}`, lists[number]!]
      const messages = create(key, key)
      // The final audit reads only queues and streams.
      for (const message of messages) message.mayBeRemoved = true
      written.push(...messages)
      history.atomic.push(messages)
      const counter = random.chance(0.8) ? 'scripts' : 'long'.repeat(100)
      const command = random.chance(0.5) ? ['RPUSH', key] : ['EVAL', PUSH_TWO, 2, key, counter]
      client.send([[...command, ...messages.map(({ body }) => body)]])
      const reply = await client.reply()
      for (const message of messages) record(history, message, reply)
      if (random.chance(0.3)) return
      const bodies = await client.call<string[]>(random.pick(['EVAL', 'EVAL_RO']), READ_ALL, 1, key)
      const read = bodies.map((body) => history.read(body))
      const confirmed = written.filter(({ outcome }) => outcome === 'confirmed')
      checkReadable(name, confirmed, read)
      history.checkOrder(key, name, read)
      history.counts.redisScripts++
    })
}
