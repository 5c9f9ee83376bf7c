/** The readers of each protocol, after an operator has accepted the loss of missing and damaged objects. */
import { connect } from 'amqplib'
import { expect, it, onTestFinished } from 'vitest'
import { MemoryObjectStore } from '../../jepsen-lite/cluster/object-store.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { ADAPTERS, kafkaAt, redisAt, testFolder, untilEvicted } from './real-nodes.ts'

type Entries = [id: string, fields: string[] | null][]

const COUNT = 400
const idOf = (offset: number) => `${offset + 1}-1`
const offsetsIn = (entries: unknown) => (entries as Entries).map(([id]) => Number.parseInt(id, 10) - 1)

it('every reader passes exactly the lost messages, at the start, in the middle and at the end of the bucket', async () => {
  const store = closeAfterTest(await MemoryObjectStore.start())
  const mesh = closeAfterTest(await LoopbackMesh.start({ ...ADAPTERS, bucket: store.nodeOption(testFolder()) }, 1))
  const [client, redis, kafka] = [await mesh.client('n1'), redisAt(mesh), await kafkaAt(mesh)]
  const stream = client.stream('s')
  await client.admin.setBucket('s3://meshmq')
  await stream.declare({ retention: 'forever', segmentBytes: 2 ** 20 })
  for (let i = 0; i < COUNT; i++) await redis.xadd('s', idOf(i), 'v', `${i} `.padEnd(17_000, '.'))
  for (const group of ['new', 'pending', 'claimed']) await redis.xgroup('CREATE', 's', group, '0')
  for (const group of ['pending', 'claimed']) await redis.xreadgroup('GROUP', group, 'ann', 'STREAMS', 's', '>')
  await stream.declare({ retention: 'forever', offload: true })
  await untilEvicted(mesh, client)
  const firstOf = (key: string) => Number(key.split('/').at(-1)!.split('-')[2])
  const keys = [...store.objects.keys()].filter((key) => key.includes('.seg.')).sort((a, b) => firstOf(a) - firstOf(b))
  const [first, damaged, middle, last] = [keys[0]!, keys[1]!, keys[3]!, keys.at(-1)!]
  for (const key of [first, middle]) store.objects.delete(key)
  const whole = store.objects.get(last)!
  store.objects.set(last, { ...whole, body: whole.body.subarray(0, whole.body.length >> 1) })
  const { body: bytes } = store.objects.get(damaged)!
  bytes[bytes.length >> 1]! ^= 1
  for (const key of [first, damaged, middle, last]) await client.admin.acceptObjectLoss(key)

  const intact: number[] = []
  for await (const { offset } of stream.read({ follow: false, onGap() {} })) intact.push(offset)
  const lost = Array.from({ length: COUNT }, (_, i) => i).filter((offset) => !intact.includes(offset))
  const afterGaps = intact.filter((offset) => lost.includes(offset - 1))
  expect(afterGaps).toHaveLength(4)

  const fetched: number[] = []
  for (let offset = 0; offset < COUNT;) {
    const { errorCode, records, next = offset } = await kafka.fetch('s', offset, { maxWaitMs: 30_000 })
    expect(errorCode).toBe(0)
    fetched.push(...records.map((record) => record.offset))
    offset = next
  }
  expect(fetched).toEqual(intact)
  const { topics } = await kafka.call('ListOffsets', {
    topics: [{ name: 's', partitions: [{ partitionIndex: 0, timestamp: 0 }] }],
  })
  expect(topics[0]!.partitions[0]).toMatchObject({ errorCode: 0, offset: intact[0] })

  const amqp = await connect(`amqp://127.0.0.1:${mesh.node('n1').adapterPorts.amqp}`)
  onTestFinished(() => amqp.close())
  const [channel, consumed] = [await amqp.createChannel(), [] as number[]]
  await channel.prefetch(COUNT)
  await channel.consume('s', (message) => consumed.push(message!.properties.headers!['x-stream-offset']), {
    arguments: { 'x-stream-offset': 'first' },
  })
  await eventually(() => consumed.length >= intact.length)
  expect(consumed).toEqual(intact)
  const group = stream.group('workers')
  await group.declare({ start: 'first' })
  let delivered = 0
  await channel.consume(group.name, () => delivered++, { noAck: true })
  await eventually(() => delivered === intact.length)

  // An id in front of a loss must be found, although the binary search meets lost entries.
  for (const from of [intact[5]!, firstOf(keys[2]!) + 5, lost[3]!, firstOf(middle) + 5]) {
    const [after, before] = [intact.filter((each) => each >= from), intact.filter((each) => each <= from)]
    expect(offsetsIn(await redis.xrange('s', `${from + 1}-0`, '+', 'COUNT', 2))).toEqual(after.slice(0, 2))
    expect(offsetsIn(await redis.xrevrange('s', `${from + 1}-9`, '-', 'COUNT', 1))).toEqual(before.slice(-1))
  }
  for (const offset of afterGaps) {
    const before = intact.filter((each) => each <= offset).slice(-2)
    expect(offsetsIn(await redis.xrevrange('s', idOf(offset), '-', 'COUNT', 2))).toEqual(before.reverse())
  }
  expect(offsetsIn(await redis.xrange('s', '-', '+'))).toEqual(intact)
  expect(offsetsIn(await redis.xrevrange('s', '+', '-'))).toEqual(intact.toReversed())
  expect(offsetsIn((await redis.xread('COUNT', 1, 'STREAMS', 's', '0'))![0]![1])).toEqual([intact[0]])
  const info = (await redis.xinfo('STREAM', 's')) as unknown[]
  expect(offsetsIn([info[info.indexOf('first-entry') + 1]])).toEqual([intact[0]])

  const readGroup = async (group: string, ...args: (string | number)[]) => {
    const reply = (await redis.call('XREADGROUP', 'GROUP', group, 'ann', ...args)) as [string, Entries][] | null
    return reply?.[0]?.[1] ?? []
  }
  const taken: number[] = []
  for (let page = [0]; page.length > 0; taken.push(...page))
    page = offsetsIn(await readGroup('new', 'COUNT', 7, 'STREAMS', 's', '>'))
  expect(taken).toEqual(intact)
  const history = await readGroup('pending', 'STREAMS', 's', '0')
  expect([history.length, offsetsIn(history.filter(([, fields]) => fields === null))]).toEqual([COUNT, lost])
  const one = await redis.xclaim('s', 'claimed', 'bob', 0, idOf(lost[0]!), idOf(intact[0]!))
  const [, claimed, dropped] = await redis.xautoclaim('s', 'claimed', 'bob', 0, 0, 'COUNT', COUNT)
  expect([offsetsIn(one), offsetsIn(claimed), dropped]).toEqual([[intact[0]], intact, lost.slice(1).map(idOf)])
  expect((await redis.xpending('s', 'claimed'))[0]).toBe(intact.length)

  await client.admin.seekGroup({ stream: 's', group: 'new', kind: 'redis' }, { offset: firstOf(middle) + 5 })
  expect(offsetsIn(await readGroup('new', 'COUNT', 1, 'STREAMS', 's', '>'))).toEqual([firstOf(keys[4]!)])
})
