/** Every protocol's ways to delete or purge, tried on protected names. */
import { expect, it } from 'vitest'
import { callApi, openChannel, WITH_AMQP } from '../../admin/management/api-client.ts'
import { runCli } from '../../cli/run-cli.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { newName, useCluster } from '../sqs/cluster.ts'

const mesh = useCluster(1, { ...KAFKA, ...REDIS_PORT, ...WITH_AMQP })
const sdk = async () => closeAfterTest(await mesh().client('n1', { logger: false }))
const channel = async () => (await openChannel(mesh())).on('error', () => {})
const api = (path: string, method: string) => callApi(mesh().url('n1'), path, { method })

/** Protects `NAME.#` for the rest of the test. */
async function scene() {
  const [client, name, redis] = [await sdk(), newName(), redisAt(mesh())]
  const pattern = `${name}.#`
  await client.admin.protect(pattern)
  const lift = () => client.admin.unprotect(pattern)
  closeAfterTest({ close: () => lift().catch(() => {}) })
  return { client, name, redis, lift, refusal: `is protected by the pattern '${pattern}'` }
}

it('a queue survives every deletion and purge, can be consumed, and goes once the pattern is removed', async () => {
  const { client, name, redis, lift, refusal } = await scene()
  await redis.rpush(name, 'a', 'b')
  await redis.set(`other-${name}`, 'value')
  const attempts = [
    () => client.queue(name).delete(),
    () => client.queue(name).purge(),
    async () => (await channel()).deleteQueue(name),
    async () => (await channel()).purgeQueue(name),
    () => redis.del(name),
    () => redis.unlink(name),
    () => redis.expire(name, 100),
    () => redis.pexpire(name, 0),
    () => redis.ltrim(name, 1, 0),
    () => redis.rename(`other-${name}`, name),
    () => redis.rename(name, `other-${name}`),
    () => redis.eval("return redis.call('DEL', KEYS[1])", 1, name),
    () => redis.multi().del(`other-${name}`).del(name).exec(),
    () => redis.flushdb(),
    () => redis.flushall(),
  ]
  for (const attempt of attempts) await expect(attempt(), `${attempt}`).rejects.toThrow(refusal)
  for (const path of [`queues/%2F/${name}`, `queues/%2F/${name}/contents`])
    expect((await api(path, 'DELETE')).body.reason).toContain(refusal)
  expect([await redis.get(`other-${name}`), await redis.lpop(name), await redis.llen(name)]).toEqual(['value', 'a', 1])
  await lift()
  expect(await redis.del(name)).toBe(1)
})

it('a stream and its groups survive, and it can still be trimmed', async () => {
  const { client, name, redis, refusal } = await scene()
  for (const n of [1, 2]) await redis.xadd(name, '*', 'n', n)
  await redis.xgroup('CREATE', name, 'g', '0')
  const group = client.stream(name).group('h')
  await group.declare()
  const attempts = [
    () => client.stream(name).delete(),
    () => group.delete(),
    () => group.purge(),
    async () => (await channel()).deleteQueue(name),
    () => redis.del(name),
    () => redis.xadd(name, 'MAXLEN', 0, '*', 'a', 'b'),
    () => redis.xadd(name, 'MINID', Number.MAX_SAFE_INTEGER, '*', 'a', 'b'),
    () => redis.expire(name, 100),
    () => redis.xgroup('DESTROY', name, 'g'),
  ]
  for (const attempt of attempts) await expect(attempt(), `${attempt}`).rejects.toThrow(refusal)
  const admin = await connected(kafkaJsOf(mesh()).admin())
  const consumer = await connected(kafkaJsOf(mesh()).consumer({ groupId: name, maxWaitTimeInMs: 50 }))
  await consumer.subscribe({ topic: name })
  await consumer.run({ eachMessage: async () => {} })
  await consumer.commitOffsets([{ topic: name, partition: 0, offset: '1' }])
  await consumer.disconnect()
  await expect(admin.deleteTopics({ topics: [name] })).rejects.toMatchObject({ type: 'TOPIC_AUTHORIZATION_FAILED' })
  await expect(admin.deleteGroups([name])).rejects.toMatchObject({ groups: [{ errorCode: 30 }] })
  expect([await redis.xtrim(name, 'MAXLEN', 1), await redis.xlen(name)]).toEqual([1, 1])
})

it('a protected group keeps its stream', async () => {
  const [client, name] = [await sdk(), newName()]
  await client.stream(name).declare({ retention: 'forever' })
  await client.stream(name).group('g').declare()
  await client.admin.protect(`${name}.g`)
  await expect(client.stream(name).delete()).rejects.toThrow(`'${name}.g' is protected`)
})

it('FLUSHDB deletes nothing if a key in memory has a protected name, which DEL may still delete', async () => {
  const { name, redis, refusal } = await scene()
  await redis.zadd(name, 1, 'job')
  await redis.set(`other-${name}`, 'value')
  await expect(redis.flushdb()).rejects.toThrow(refusal)
  expect(await redis.del(name, `other-${name}`)).toBe(2)
})

it('FLUSHDB keeps the keys with protected names that are created while it runs', async () => {
  const { name, redis } = await scene()
  const keysOf = (prefix: string, length: number) => Array.from({ length }, (_, i) => `${prefix}.${i}`)
  const fill = (keys: string[]) => redis.mset(keys.flatMap((key) => [key, 'value']))
  for (let page = 0; page < 10; page++) await fill(keysOf(`other-${name}.${page}`, 1_000))
  const before = await redis.dbsize()
  const flushing = redisAt(mesh()).flushdb()
  // The flush has ten pages, and each waits for a commit.
  while ((await Promise.race([flushing, redis.dbsize()])) === before);
  await fill(keysOf(name, 100))
  await flushing
  expect(await redis.del(keysOf(name, 100))).toBe(100)
})

it('a virtual host with a protected queue keeps its other queues too', async () => {
  const [client, host] = [await sdk(), newName()]
  await client.admin.addVirtualHost(host)
  for (const queue of ['a', 'b']) await client.queue(`${host}.${queue}`).declare()
  await client.admin.protect(`${host}.b`)
  await expect(client.admin.removeVirtualHost(host, { force: true })).rejects.toThrow(`'${host}.b' is protected`)
  expect((await client.queue(`${host}.a`).stats()).ready).toBe(0)
})

it('an unused queue expires only after its protection has ended, and a temporary queue is never protected', async () => {
  const { client, name, lift } = await scene()
  const exists = (queue: string) =>
    client
      .queue(queue)
      .stats({ consistent: true })
      .then(
        () => true,
        () => false,
      )
  await client.queue(name).declare({ expiresMs: 1 })
  // This queue has the later deadline, so the timer of the first one has run when it is gone.
  await client.queue(`other-${name}`).declare({ expiresMs: 1 })
  await eventually(async () => !(await exists(`other-${name}`)))
  expect(await exists(name)).toBe(true)
  const amqp = await channel()
  await amqp.assertQueue(`${name}.reply`, { exclusive: true })
  await amqp.deleteQueue(`${name}.reply`)
  await lift()
  await eventually(async () => !(await exists(name)))
})

it('the CLI adds, lists and removes patterns, and names a wrong one', async () => {
  const protect = (...args: string[]) => runCli(['protect', ...args, '--server', mesh().url('n1')])
  expect(await protect('add', 'ledger-*')).toMatchObject({ code: 0 })
  expect(JSON.parse((await protect('ls', '--json')).stdout)).toContain('ledger-*')
  expect((await protect('add', 'a..b')).stderr).toContain("the pattern 'a..b'")
  expect(await protect('rm', 'ledger-*')).toMatchObject({ code: 0 })
  expect((await protect('rm', 'ledger-*')).stderr).toContain("there is no protected pattern 'ledger-*'")
})
