/** Lists, which are queues, on three nodes. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, sqsAt } from '../sqs/cluster.ts'
import { errorOf, newKey, redisAt, repliesOf, untilBlocked, useCluster } from './cluster.ts'

const mesh = useCluster(3, { amqp: { listen: '127.0.0.1:0' }, sqs: { listen: '127.0.0.1:0' } })
const sdk = async () => closeAfterTest(await mesh().client('n2'))

it.for([[[]], [['b', 'c']]])('A worker gives its job back to the front of %j', async ([others]) => {
  const [redis, jobs, atWork] = [redisAt(mesh()), newKey(), newKey()]
  await redis.lpush(jobs, 'a', ...others!)
  const take = () => redis.blmove(jobs, atWork, 'RIGHT', 'LEFT', 0)
  expect(await take()).toBe('a')
  expect(repliesOf(await redis.multi().lrem(atWork, 1, 'a').rpush(jobs, 'a').exec())).toEqual([1, 1 + others!.length])
  await redis.lpush(jobs, 'd')
  expect([await take(), await redis.lmove(atWork, jobs, 'LEFT', 'RIGHT')]).toEqual(['a', 'a'])
  expect(await redis.rpop(jobs, 5)).toEqual(['a', ...others!, 'd'])
})

it('A worker acknowledges several jobs in one transaction, also equal ones', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.rpush(key, 'a', 'b', 'a', 'c')
  const transaction = redis.multi().expire(key, 3600)
  for (const job of ['a', 'b', 'a', 'a']) transaction.lrem(key, 1, job)
  expect(repliesOf(await transaction.lrange(key, 0, -1).exec())).toEqual([1, 1, 1, 1, 0, ['c']])
})

it.for([
  [1, ['b', 'a', 'c', 'a', 'd']],
  [-2, ['a', 'b', 'c', 'd']],
  [0, ['b', 'c', 'd']],
] as const)('LREM with the count %i sees the earlier pushes of its transaction', async ([count, left]) => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.rpush(key, 'a', 'c')
  const pushed = redis.multi().rpush(newKey(), 'a').lpush(key, 'b', 'a').rpush(key, 'a', 'd')
  const replies = await pushed.lrem(key, count, 'a').lrange(key, 0, -1).exec()
  expect(repliesOf(replies)).toEqual([1, 4, 6, 6 - left.length, left])
})

it('LREM follows pushes to a new list, and other removals, in its transaction', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const transaction = redis.multi().lpush(key, 'a', 'b', 'a').lrem(key, 1, 'a').lrem(key, 0, 'a').lrem(key, 0, 'a')
  expect(repliesOf(await transaction.lrange(key, 0, -1).exec())).toEqual([3, 1, 1, 0, ['b']])
})

it.for<[string, (string | number)[][], unknown[]]>([
  [
    'a pop',
    [
      ['lpop', 'K'],
      ['lrem', 'K', 1, 'a'],
    ],
    ['a', 1, ['b', 'c', 'a']],
  ],
  [
    'pops of all equal elements',
    [
      ['lpop', 'K', 3],
      ['rpop', 'K'],
      ['lrem', 'K', 0, 'a'],
    ],
    [['a', 'b', 'a'], 'a', 0, ['c']],
  ],
  [
    'a push and a pop',
    [
      ['rpush', 'K', 'a', 'a'],
      ['rpop', 'K'],
      ['lrem', 'K', -2, 'a'],
    ],
    [7, 'a', 2, ['a', 'b', 'a', 'c']],
  ],
  [
    'a rotation',
    [
      ['lmove', 'K', 'K', 'LEFT', 'RIGHT'],
      ['lrem', 'K', 2, 'a'],
    ],
    ['a', 2, ['b', 'c', 'a']],
  ],
  [
    'a move into the list',
    [
      ['rpoplpush', 'O', 'K'],
      ['lrem', 'K', 1, 'c'],
    ],
    ['c', 1, ['a', 'b', 'a', 'c', 'a']],
  ],
  [
    'a deletion',
    [
      ['del', 'K'],
      ['rpush', 'K', 'a', 'd'],
      ['lrem', 'K', 0, 'a'],
    ],
    [1, 2, 1, ['d']],
  ],
  [
    'a pop and an LREM',
    [
      ['lpop', 'K'],
      ['lrem', 'K', 1, 'a'],
      ['lrem', 'K', 1, 'a'],
    ],
    ['a', 1, 1, ['b', 'c']],
  ],
])('LREM follows %s in its transaction', async ([, commands, replies]) => {
  const [redis, keys] = [redisAt(mesh()), { K: newKey(), O: newKey() } as Record<string, string>]
  await redis.rpush(keys.K!, 'a', 'b', 'a', 'c', 'a')
  await redis.rpush(keys.O!, 'b', 'c')
  const all = [...commands, ['lrange', 'K', 0, -1]].map((words) => words.map((word) => keys[word] ?? word))
  expect(repliesOf(await redis.multi(all).exec())).toEqual(replies)
})

it('LREM after a pop knows that the pop follows priorities, and makes room in a full list', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const queue = (await sdk()).queue(key)
  await queue.declare({ maxLength: 3, overflow: 'reject' })
  await redis.rpush(key, 'a', 'b')
  await queue.send('a', { priority: 9 })
  const transaction = redis.multi().lpop(key).lrem(key, -1, 'a').rpush(key, 'c', 'd').lrange(key, 0, -1)
  expect(repliesOf(await transaction.exec())).toEqual(['a', 1, 3, ['b', 'c', 'd']])
})

it('Other clients get a job that was given back first, also if they have sent it', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const queue = (await sdk()).queue(key)
  await queue.declare()
  for (const body of ['a', 'b', 'c']) await queue.send(body)
  await redis.rpush(key, (await redis.rpop(key))!)
  expect((await queue.receive({ max: 3 })).map(({ body }) => body)).toEqual(['a', 'b', 'c'])
})

it('A transaction removes nothing if its write would fail for a reason that Redis does not have', async () => {
  const [redis, client, jobs, topic, queue, list] = [
    redisAt(mesh()),
    await sdk(),
    newKey(),
    newKey(),
    newKey(),
    newKey(),
  ]
  await client.stream(topic).declare({ retention: 'forever', partitions: 2 })
  await client.queue(queue).declare()
  for (const key of [jobs, list]) await redis.rpush(key, 'job')
  for (const [command, ...args] of [
    ['RPUSH', topic],
    ['RPUSH', 'k'.repeat(9_000)],
    ['HSET', topic, 'f'],
    ['XADD', queue, '*', 'f'],
    ['SET', list],
    ['SADD', 'k'.repeat(9_000)],
  ]) {
    const exec = redis
      .multi()
      .lrem(jobs, 1, 'job')
      .call(command!, ...args, 'job')
      .exec()
    expect([command, await errorOf(exec), await redis.llen(jobs)]).toEqual([
      command,
      expect.stringMatching(/^EXECABORT/),
      1,
    ])
  }
})

it('Blocked clients are served in turn, and one that has left takes nothing', async () => {
  const [observer, other, key] = [redisAt(mesh()), redisAt(mesh(), 'n2'), newKey()]
  const clients = [1, 2, 3].map(() => redisAt(mesh()))
  const pops: Promise<unknown>[] = []
  for (const redis of clients) {
    pops.push(redis.brpop(newKey(), key, 0).catch(() => []))
    await untilBlocked(observer, pops.length)
  }
  clients[0]!.disconnect()
  await untilBlocked(observer, 2)
  await other.lpush(key, 'first', 'second', 'third')
  expect(await Promise.all(pops)).toEqual([[], [key, 'first'], [key, 'second']])
  expect([await other.rpop(key), await other.brpop(key, 0.01)]).toEqual(['third', null])
})

it('Workers at all nodes move each job once, and remove it when it is done', async () => {
  const [jobs, atWork, redis] = [newKey(), newKey(), redisAt(mesh())]
  const sent = Array.from({ length: 60 }, (_, n) => String(n % 20))
  const done: string[] = []
  const workers = mesh().ids.map(async (id) => {
    const worker = redisAt(mesh(), id)
    for (;;) {
      const job = await worker.blmove(jobs, atWork, 'RIGHT', 'LEFT', 0)
      if (job === 'stop') return
      done.push(job!)
      expect(await worker.lrem(atWork, 1, job!)).toBe(1)
    }
  })
  await redis.lpush(jobs, ...sent, 'stop', 'stop', 'stop')
  await Promise.all(workers)
  expect([done.sort(), await redis.lrange(atWork, 0, -1)]).toEqual([sent.sort(), ['stop', 'stop', 'stop']])
})

it('A queue that a push has created goes when it is empty, and DEL only purges a declared one', async () => {
  const [redis, client, pushed, declared] = [redisAt(mesh()), await sdk(), newKey(), newKey()]
  for (const key of [declared, pushed]) await redis.rpush(key, 'a')
  await client.queue(declared).declare()
  expect(await redis.del(declared)).toBe(1)
  const [message] = await client.queue(pushed).receive()
  await message!.ack()
  await eventually(async () => (await errorOf(client.queue(pushed).stats())).includes('no queue'))
  expect(await client.queue(declared).stats()).toMatchObject({ ready: 0 })
})

it('A list that AMQP or SQS has declared, or that has a pause, a schedule or a move, stays when it is empty', async () => {
  const [redis, client] = [redisAt(mesh()), await sdk()]
  const [byAmqp, bySqs, paused, scheduled, unused] = [newKey(), newKey(), newKey(), newKey(), newKey()]
  const [source, target] = [newKey(), newKey()]
  const kept = [paused, byAmqp, bySqs, scheduled, source, target]
  for (const key of [...kept, unused]) await redis.rpush(key, 'a')
  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`))
  await (await connection.createChannel()).assertQueue(byAmqp, { durable: true })
  await sqsAt(endpointOf(mesh())).createQueue({ QueueName: bySqs })
  await client.queue(paused).pause()
  await client.schedule(scheduled, { everyMs: 3_600_000 }, { queue: scheduled, body: 0 })
  await client.queue(source).move({ to: target })
  await redis.del(...kept, unused)
  const exist = (keys: string[]) =>
    Promise.all(keys.map(async (key) => /^no error/.test(await errorOf(client.queue(key).stats({ consistent: true })))))
  expect(await exist([...kept, unused])).toEqual([...kept.map(() => true), false])
  await client.queue(paused).resume()
  await eventually(async () => !(await exist([paused]))[0])
  expect(await exist(kept)).toEqual(kept.map((key) => key !== paused))
})

it.for(['LPOP', 'LREM', 'DEL'])('A declared queue that %s has emptied has no direction', async (command) => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const queue = (await sdk()).queue(key)
  await queue.declare()
  await redis.rpush(key, 'a')
  await redis.call(command, key, ...(command === 'LREM' ? [1, 'a'] : []))
  await queue.send('b')
  expect(await redis.rpop(key)).toBe('b')
})

it('An empty queue is no key, also after its DEL in a transaction', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await (await sdk()).queue(key).declare()
  const replies = await redis.multi().del(key).set(key, 'a').call('SET', key, 'b', 'NX', 'GET').exec()
  expect(repliesOf(replies)).toEqual([0, 'OK', 'a'])
})

it.for(['queue', 'stream', 'topic'])('A program goes on using its hash when a %s gets the same name', async (kind) => {
  const [redis, client, key] = [redisAt(mesh()), await sdk(), newKey()]
  await redis.hset(key, 'order', 'paid')
  const [queue, stream] = [client.queue(key), client.stream(key)]
  await (kind === 'queue'
    ? queue.declare()
    : stream.declare({ retention: 'forever', partitions: kind === 'topic' ? 2 : 1 }))
  await (kind === 'queue' ? queue.send('job') : stream.append(key, 'job'))
  const reads = redis.pipeline().hget(key, 'order').type(key).del(key).del(key).expire(key, 0).exists(key).get(key)
  expect(repliesOf(await reads.exec())).toEqual(['paid', 'hash', 1, 0, 0, 0, null])
  const writes = redis.multi().hset(key, 'order', 'new').hdel(key, 'order').incr(key).getdel(key).del(key)
  expect(repliesOf(await writes.exec())).toEqual([1, 1, 1, '1', 0])
  if (kind === 'topic') expect((await stream.stats({ consistent: true })).messages).toBe(1)
  else expect(await redis.call(kind === 'queue' ? 'LLEN' : 'XLEN', key)).toBe(1)
})

it('The name of the store of values is no key', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  expect(await errorOf(redis.rpush('meshmq.keys', 'a'))).toMatch(/^WRONGTYPE/)
  await redis.set(key, 'a')
  expect(await redis.del(key, 'meshmq.keys')).toBe(1)
})

it('A pop follows the priorities, the delays and the pause of its queue', async () => {
  const [redis, observer, key] = [redisAt(mesh()), redisAt(mesh()), newKey()]
  const queue = (await sdk()).queue(key)
  await queue.declare()
  await queue.send({ n: 1 })
  await queue.send(Uint8Array.of(0xff), { priority: 9 })
  await queue.send('later', { delayMs: 3_600_000 })
  await queue.pause()
  expect([await redis.llen(key), await redis.lpop(key)]).toEqual([2, null])
  const popped = redis.blpopBuffer(key, 0)
  await untilBlocked(observer, 1)
  await queue.resume()
  expect([(await popped)![1], await redis.lpop(key, 5)]).toEqual([Buffer.of(0xff), ['{"n":1}']])
})
