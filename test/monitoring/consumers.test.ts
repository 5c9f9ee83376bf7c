/** The metrics of a message's way to a worker, for each protocol. */
import { expect, it } from 'vitest'
import { queueAt } from '../adapters/sqs/cluster.ts'
import { runCli } from '../cli/run-cli.ts'
import { eventually } from '../support/eventually.ts'
import { type Scene, setUps, useProtocols } from './protocols.ts'

const { sceneOf, scrape, changesOf } = useProtocols()

type Call = (scene: Scene) => Promise<unknown>

const TOTALS =
  /^messages_(published|routed|unroutable|delivered|redelivered|acknowledged|failed|moved)_total|^(delivery)_.*_count/

/** The scene has a queue with one message. */
async function withQueue(): Promise<Scene> {
  const scene = sceneOf('owner')
  await setUps.queue(scene)
  return scene
}

async function sdk(s: Scene, settle: 'ack' | 'nack') {
  const [message] = await (await s.sdk()).queue(s.name).receive()
  await message![settle]()
}

async function amqp(s: Scene, settle: 'ack' | 'nack') {
  const channel = await s.amqp()
  channel[settle]((await channel.get(s.name)) as never)
  await channel.close()
}

async function sqs(s: Scene, settle: 'delete' | 'hide') {
  const queue = queueAt(s.sqs(), s.name)
  await queue[settle]((await queue.receive())[0], 0)
}

async function withStream(s: Scene): Promise<string> {
  const stream = `${s.name}-events`
  await s.root.stream(stream).declare({ retention: 'forever' })
  await s.root.queue(s.name).bind(stream)
  return stream
}

async function sns(s: Scene, isSubscribed: boolean) {
  await s.createTopic()
  if (isSubscribed) await s.sns().subscribe({ ...s, Protocol: 'sqs', Endpoint: queueAt(s.sqs(), s.name).arn })
  await s.sns().publish({ ...s, Message: 'a' })
}

const routed = { published: 1, routed: 1 }
const unroutable = { published: 1, unroutable: 1 }
const popped = { delivered: 1, acknowledged: 1 }
const acknowledged = { ...popped, delivery: 1 }
const failed = { delivered: 1, failed: 1 }

it.each<[string, Record<string, number>, Call]>([
  ['SDK send', routed, async (s) => (await s.sdk()).queue(s.name).send(1)],
  ['HTTP publish', routed, (s) => s.post(`/publish/${s.name}`)],
  ['Kafka Produce', routed, async (s) => (await s.kafka()).produce(await withStream(s), ['a'])],
  ['SQS SendMessage', routed, (s) => queueAt(s.sqs(), s.name).send('a')],
  ['SNS Publish', routed, (s) => sns(s, true)],
  ['Redis RPUSH', routed, (s) => s.redis().rpush(s.name, 1)],
  ['Redis XADD', routed, async (s) => s.redis().xadd(await withStream(s), '*', 'n', 1)],
  ['HTTP publish', unroutable, (s) => s.post('/publish/nowhere?requireQueue=false')],
  ['SNS Publish', unroutable, (s) => sns(s, false)],
  ['SDK ack', acknowledged, (s) => sdk(s, 'ack')],
  ['AMQP basic.ack', acknowledged, (s) => amqp(s, 'ack')],
  ['SQS DeleteMessage', acknowledged, (s) => sqs(s, 'delete')],
  ['Redis BLPOP', popped, (s) => s.redis().blpop(s.name, 5)],
  ['Redis LREM', popped, (s) => s.redis().lrem(s.name, 1, 'job')],
  ['Redis LMOVE', { ...popped, routed: 1 }, (s) => s.redis().lmove(s.name, `${s.name}-busy`, 'LEFT', 'RIGHT')],
  ['SDK nack', failed, (s) => sdk(s, 'nack')],
  ['AMQP basic.nack', failed, (s) => amqp(s, 'nack')],
  ['SQS ChangeMessageVisibility', failed, (s) => sqs(s, 'hide')],
])('%s counts %j', async (_, expected, call) => {
  const scene = await withQueue()
  expect(await changesOf(TOTALS, () => call(scene))).toEqual(expected)
  const all = await scrape()
  const ofQueue = (name: string) => all[`queue_messages_${name}_total{queue="${scene.name}"}`]
  expect([ofQueue('delivered'), ofQueue('settled')]).toEqual([expected.delivered ?? 0, expected.acknowledged ?? 0])
})

it.each<[string, Call]>([
  ['SDK receive', async (s) => (await s.sdk()).queue(s.name).receive({ waitMs: 20_000 })],
  ['SQS long poll', (s) => queueAt(s.sqs(), s.name).receive({ WaitTimeSeconds: 20 })],
  ['Redis BLPOP', (s) => s.redis().blpop(s.name, 0)],
])('a worker that waits in %s shows in the metrics and among the consumers', async (_, wait) => {
  const scene = await withQueue()
  const queue = scene.root.queue(scene.name)
  await queue.pause()
  const waiting = wait(scene)
  await eventually(async () => (await scrape())[`queue_receives{queue="${scene.name}"}`] === 1)
  expect(await queue.consumers()).toMatchObject([{ isReceive: true }])
  await queue.resume()
  await waiting
})

const commit = async ({ kafka, name }: Scene, committedOffset: number) =>
  (await kafka()).call('OffsetCommit', { groupId: 'g', topics: [{ name, partitions: [{ committedOffset }] }] })

const groups: Record<string, { create: Call; read: Call; after: object }> = {
  SDK: {
    create: (s) => s.root.stream(s.name).group('g').declare({ start: 'first' }),
    read: async (s) => (await s.root.stream(s.name).group('g').receive())[0]!.ack(),
    after: {},
  },
  Kafka: { create: (s) => commit(s, 0), read: (s) => commit(s, 2), after: { read_total: 1 } },
  Redis: {
    create: (s) => s.redis().xgroup('CREATE', s.name, 'g', '0'),
    read: (s) => s.redis().xreadgroup('GROUP', 'g', 'ann', 'STREAMS', s.name, '>'),
    after: { read_total: 1, messages_unsettled: 1, members: 1 },
  },
}

const removals: Record<string, Call> = {
  retention: (s) => s.root.stream(s.name).setRetention({ count: 1 }),
  XTRIM: (s) => s.redis().xtrim(s.name, 'MAXLEN', 1),
  DeleteRecords: async ({ kafka, name }) => {
    const client = await kafka()
    // Kafka trims only what it has used.
    await client.call('IncrementalAlterConfigs', {
      resources: [{ resourceType: 2, resourceName: name, configs: [{ name: 'segment.ms', value: '1000' }] }],
    })
    await client.call('DeleteRecords', { topics: [{ name, partitions: [{ offset: 1 }] }] })
  },
}

const pairs = Object.keys(groups).flatMap((group) => Object.keys(removals).map((removal) => [group, removal] as const))

it.each(pairs)(
  'a group of %s that %s overtakes has missed messages, also after it has caught up',
  async (kind, removal) => {
    const [scene, group] = [sceneOf('owner'), groups[kind]!]
    await setUps.stream(scene)
    await group.create(scene)
    const series = new RegExp(`^group_(?!lag_seconds)(\\w+)\\{stream="${scene.name}".*\\bg"`)
    expect(await changesOf(series, () => removals[removal]!(scene))).toEqual({ missed_total: 1, lag_messages: -1 })
    expect(await changesOf(series, () => group.read(scene))).toEqual({ lag_messages: -1, ...group.after })
  },
)

const cli = async ({ url }: Scene, ...args: string[]) =>
  (await runCli([...args, '--server', url], { environment: { MESHMQ_TOKEN: 'master' } })).stdout
const check = (scene: Parameters<typeof cli>[0], ...args: string[]) => cli(scene, 'check', ...args)

it('check lag knows consumer groups', async () => {
  const scene = sceneOf('owner')
  await setUps.stream(scene)
  expect(await check(scene, 'lag', scene.name, '--critical', '0')).toMatch(/^CRITICAL: a message has waited/)
})

it('check lag, the listings and the metrics keep a group whose stream moves into memory', async () => {
  const scene = sceneOf('owner')
  const [redis, stream, group] = [scene.redis(), scene.name, `${scene.name}-workers`]
  const minuteAgo = Date.now() - 60_000
  await redis.xgroup('CREATE', stream, group, 0, 'MKSTREAM')
  for (let i = 1; i <= 5; i++) await redis.xadd(stream, `${minuteAgo}-${i}`, 'n', i)
  await redis.xreadgroup('GROUP', group, 'ann', 'COUNT', 2, 'STREAMS', stream, '>')
  const trim = () => redis.eval("redis.call('XTRIM', KEYS[1], 'MAXLEN', 2)", 1, stream)
  expect(await changesOf(/^group_(?:messages_)?(unsettled|missed)/, trim)).toEqual({ missed: 1 })
  expect(await scene.root.admin.group({ stream, group })).toMatchObject({
    ...{ inMemory: true, lag: 2, inFlight: 2, missed: 1, oldestMs: minuteAgo },
    memberList: [{ id: 'ann', inFlight: 2 }],
    deliveries: [{ id: `${minuteAgo}-1`, member: 'ann' }, { id: `${minuteAgo}-2` }],
  })
  expect(await check(scene, 'lag', group, '--warning', '10', '--critical', '30')).toMatch(
    /^CRITICAL: a message has waited/,
  )
  expect(await cli(scene, 'group', 'lag', stream, group)).toMatch(/lag +2\n.*in flight +2\n.*\n *0 +3 +5 +2/s)
  await expect(scene.root.admin.seekGroup({ stream, group }, 'first')).rejects.toThrow('XGROUP SETID')
})

it('check queue counts a worker that holds a message, and one that keeps popping', async () => {
  const [held, popping] = [await withQueue(), await withQueue()]
  await queueAt(held.sqs(), held.name).receive({ VisibilityTimeout: 3_600 })
  expect(await check(held, 'queue', held.name, '--consumers', '1')).toMatch(/^OK: .* 1 consumer/)
  const [redis, queue] = [popping.redis(), popping.name]
  await eventually(async () => {
    await redis.lmove(queue, queue, 'LEFT', 'RIGHT')
    return (await popping.root.admin.history({ queue })).some(({ delivered }) => delivered > 0)
  })
  expect(await check(popping, 'queue', queue, '--consumers', '1')).toMatch(/^OK: .* 1 consumer/)
})

it('check queue --missing-ok accepts a drained Redis list, and still checks one with elements', async () => {
  const scene = sceneOf('owner')
  const checkList = () => check(scene, 'queue', scene.name, '--consumers', '1', '--missing-ok')
  await scene.redis().lpush(scene.name, 'task')
  expect(await checkList()).toMatch(/^CRITICAL: 1 message waits/)
  await scene.redis().rpop(scene.name)
  await eventually(async () => (await checkList()).startsWith('OK: there is no queue'))
})

it('XACK ends a delivery', async () => {
  const scene = sceneOf('owner')
  await setUps.stream(scene)
  await groups.Redis!.create(scene)
  await groups.Redis!.read(scene)
  const acknowledge = () => scene.redis().xack(scene.name, 'g', '1-1', '1-2')
  const series = /^(delivery)_.*_count|^group_messages_(unsettled)/
  expect(await changesOf(series, acknowledge)).toEqual({ delivery: 1, unsettled: -2 })
})
