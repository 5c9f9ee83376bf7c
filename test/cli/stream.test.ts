/** Tests `meshmq stream`, and what other commands say about streams. */
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect, type StreamOptions } from '../../client/index.ts'
import { formatSize, parseSize } from '../../node/cli/io/size.ts'
import { connected, KAFKA, kafkaJsOf } from '../adapters/kafka/cluster.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'
import { CliProcess, runCli } from './run-cli.ts'

const silent = { code: 0, stdout: '', stderr: '' }

let cluster: LoopbackMesh
let environment: Record<string, string>
let client: Client

const mesh = (...args: string[]) => runCli(args, { environment })
const read = (...args: string[]) => mesh('stream', 'read', 'orders', ...args)
const stats = () => client.stream('orders').stats({ consistent: true })
const objectsIn = ({ stdout }: { stdout: string }) =>
  stdout.split('\n').flatMap((line) => (line ? JSON.parse(line) : []))

/** Runs a command whose standard input claims to be a terminal. */
function answering(input: string, ...args: string[]) {
  return runCli(args, { input, environment, terminal: 'stdin' })
}

async function filled(bodies: readonly string[], settings: Partial<StreamOptions> = {}) {
  const stream = client.stream('orders')
  await stream.declare({ retention: 'forever', ...settings })
  await Promise.all(bodies.map((body) => stream.append('new', body)))
  return stream
}

beforeAll(async () => {
  cluster = await LoopbackMesh.start(KAFKA, 1)
  environment = { MESHMQ_SERVERS: cluster.url('n1') }
  client = await connect(cluster.url('n1'))
})

afterEach(() => client.stream('orders').delete())

afterAll(async () => {
  await client.close()
  await cluster.close()
})

describe('the settings of a stream', () => {
  it('are declared, bound, listed and shown', async () => {
    expect((await mesh('stream', 'ls')).stdout).toBe('no streams\n')
    const flags = '--max-age 7d --max-bytes 1.5GiB --max-count 2 --partitions 2 --bind a.# --bind b'.split(' ')
    expect(await mesh('stream', 'declare', 'orders', ...flags)).toEqual(silent)
    expect(await mesh('stream', 'bind', 'orders', 'c.*')).toEqual(silent)
    expect(await mesh('stream', 'unbind', 'orders', 'b')).toEqual(silent)
    expect((await mesh('stream', 'unbind', 'orders', 'b')).stderr).toContain("'orders' has no binding 'b'")
    for (const body of [1, 2, 3]) await client.publish('a.x', body, { key: 'jo' })
    await client.publish('a.x', 4, { delayMs: 3_600_000 })
    const now = await stats()
    expect(now.retention).toEqual({ ageMs: 604_800_000, bytes: 1.5 * 2 ** 30, count: 2 })
    const cellsOf = async (...args: string[]) =>
      (await mesh('stream', ...args)).stdout.split('\n').map((line) => line.replace(/ +/g, ' '))
    expect(await cellsOf('ls', 'ord*')).toEqual([
      'STREAM MESSAGES BYTES DELAYED PARTITIONS RETENTION BINDINGS',
      `orders 2 ${now.bytes} 1 2 age=7d,bytes=1536MiB,count=2 a.# c.*`,
      '',
    ])
    const used = now.partitions.findIndex(({ next }) => next > 0)
    expect(await cellsOf('info', 'orders')).toEqual(
      expect.arrayContaining([
        `oldest ${now.oldest!.toISOString()}`,
        `${used} 1 3 2 ${now.bytes}`,
        `${1 - used} 0 0 0 0`,
      ]),
    )
    const asJson = JSON.parse(JSON.stringify(now))
    expect(JSON.parse((await mesh('stream', 'info', 'orders', '--json')).stdout)).toEqual(asJson)
    expect(JSON.parse((await mesh('stream', 'ls', '--json')).stdout)).toEqual([asJson])
    expect((await mesh('stream', 'ls', 'other*', '--json')).stdout).toBe('[]\n')
    // A completion gives up after a second, which a busy machine may need.
    const completed = async () => (await mesh('completion', 'words', '--', 'stream', 'read', 'o')).stdout
    await eventually(async () => (await completed()) === 'orders\t2 messages\n')
  })

  it('are not lowered by declare, which says so', async () => {
    await filled(['a', 'b'], { partitions: 2 })
    const { code, stderr } = await mesh('stream', 'declare', 'orders', '--max-count', '1', '--partitions', '1')
    expect([code, stderr]).toEqual([0, expect.stringMatching(/retention is forever.*keeps its 2 partitions/s)])
    expect(await stats()).toMatchObject({ retention: 'forever', messages: 2 })
  })

  it('are replaced by retention, which asks before it lowers a limit', async () => {
    await filled(['a', 'b', 'c'])
    const lower = ['stream', 'retention', 'orders', '--max-count']
    expect(await answering('n\n', ...lower, '2')).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('from forever to count=2'),
    })
    expect(await stats()).toMatchObject({ messages: 3 })
    expect(await answering('y\n', ...lower, '2')).toMatchObject({ code: 0 })
    expect(await stats()).toMatchObject({ retention: { count: 2 }, messages: 2 })
    expect(await mesh(...lower, '1')).toMatchObject({ code: 2, stderr: expect.stringContaining('confirm with --yes') })
    expect(await stats()).toMatchObject({ messages: 2 })
    expect(await mesh(...lower, '1', '--yes')).toEqual(silent)
    expect(await answering('', 'stream', 'retention', 'orders', '--forever')).toEqual(silent)
    expect(await stats()).toMatchObject({ retention: 'forever', messages: 1 })
  })

  it.each([
    ['declare orders', /needs a retention/],
    ['retention orders --forever --max-age 1d', /cannot be used with/],
    ['retention orders --max-age 7 --yes', /needs a unit/],
    ['declare orders --max-bytes 5G', /must be a size/],
    ['read orders --from new --offset 1', /cannot be used with/],
    ['read orders --offset 1,x', /must be a whole number/],
    ['read orders --after nonsense', /must be the position/],
    ['append orders new a --delay 1s', /unknown option/],
  ])('stream %s is a usage error', async (args, error) => {
    expect(await mesh('stream', ...args.split(' '))).toEqual({
      code: 2,
      stdout: '',
      stderr: expect.stringMatching(error),
    })
  })

  it('have sizes in decimal and binary units', () => {
    const texts = ['7B', '2kB', '64KiB', '500MB', '10GiB', '1TB']
    expect(texts.map(parseSize)).toEqual([7, 2e3, 65_536, 5e8, 10 * 2 ** 30, 1e12])
    expect(texts.map(parseSize).map(formatSize)).toEqual(texts)
    expect(['4096', '1.1 gb'].map(parseSize)).toEqual([4_096, 1.1e9])
    for (const text of ['', '0', '-1', '0.5', 'MB', '1e3', '99999TiB']) expect(() => parseSize(text)).toThrow('size')
  })
})

it('stream append prints the offset, for a duplicate that of the first message', async () => {
  await filled([])
  const append = (...args: string[]) => mesh('stream', 'append', 'orders', 'new', ...args)
  expect(await append('a')).toEqual({ code: 0, stdout: expect.stringMatching(/^published \S+ at 0:0\n$/), stderr: '' })
  const once = ['{"n":1}', '-j', '--dedup-id', 'x', '--json']
  const [first] = objectsIn(await append(...once))
  expect(first).toEqual({ published: 1, lastId: expect.any(String), partition: 0, offset: 1 })
  expect(objectsIn(await append(...once))).toEqual([{ ...first, published: 0 }])
  const lines = await runCli(['stream', 'append', 'orders', 'log', '--lines', '--json'], {
    input: 'b\nc\n',
    environment,
  })
  expect(objectsIn(lines)).toMatchObject([{ published: 2, offset: 3 }])
  expect((await read()).stdout).toBe('0:0 new a\n0:1 new {"n":1}\n0:2 log b\n0:3 log c\n')
})

describe('stream read', () => {
  it('prints bytes as text if they are text, and takes --match and --from last', async () => {
    const orders = await filled([])
    for (const text of ['{"a":"é"}', 'a\nb']) await orders.append('text', Buffer.from(text))
    await orders.append('binary', Buffer.of(0, 27))
    expect((await read('--match', 'text')).stdout).toBe('0:0 text {"a":"é"}\n0:1 text "a\\nb"\n')
    expect((await read('--from', 'last')).stdout).toBe('0:2 binary {"type":"Buffer","data":[0,27]}\n')
  })

  it('begins at an offset, at a time or after a position, and ends after --max', async () => {
    await filled(['a', 'b', 'c'])
    expect(await read('--offset', '1', '--max', '1')).toEqual({ ...silent, stdout: '0:1 new b\n' })
    const [, second] = objectsIn(await read('--json'))
    expect(second).toMatchObject({ partition: 0, offset: 1, topic: 'new', headers: {}, body: 'b' })
    expect((await read('--after', second.position)).stdout).toBe('0:2 new c\n')
    expect((await read('--time', '2001-01-01', '--raw')).stdout).toBe('abc')
    expect(await read('--time', '2999-01-01')).toEqual(silent)
  })

  it('takes an offset for each partition, and shows ids and headers on a terminal', async () => {
    const orders = await filled([], { partitions: 2 })
    await orders.append('new', 'a', { key: 'jo' })
    const { id, partition } = await orders.append('new', 'b\x1b', { key: 'jo', headers: { tenant: 'acme' } })
    const args = ['stream', 'read', 'orders', '--offset', partition === 0 ? '1,0' : '0,1']
    const { stdout } = await runCli(args, { environment, terminal: 'stdout' })
    expect(stdout).toBe(`${partition}:1 new "b\\u001b"\n  id ${id}, key jo\n  tenant: acme\n`)
  })

  it('follows until Ctrl-C', async () => {
    const orders = await filled(['a'])
    const command = new CliProcess(['stream', 'read', 'orders', '--follow'], environment)
    await command.printed(/0:0 new a\n/)
    await orders.append('new', 'b')
    await command.printed(/0:1 new b\n/)
    command.child.kill('SIGINT')
    expect(await command.ended()).toEqual({ ...silent, stdout: '0:0 new a\n0:1 new b\n' })
  })

  it('ends by the signal if it is interrupted before the end', async () => {
    // More than a pipe holds.
    await filled(Array(2_000).fill('x'.repeat(2_000)))
    const command = new CliProcess(['stream', 'read', 'orders'], environment)
    await command.printed(/^0:0 /)
    command.child.kill('SIGINT')
    expect(await command.ended()).toMatchObject({ code: null, stderr: '' })
    expect(command.child.signalCode).toBe('SIGINT')
  })

  it('waits for new messages with --from new', async () => {
    const orders = await filled(['old'])
    const command = new CliProcess(['stream', 'read', 'orders', '--from', 'new', '--max', '1', '--raw'], environment)
    await eventually(async () => {
      await orders.append('new', 'fresh')
      return command.child.exitCode !== null && command.stdout !== ''
    })
    expect(await command.ended()).toEqual({ ...silent, stdout: 'fresh' })
  })

  it('ends when its pipe is closed', async () => {
    await filled(['a'])
    const command = new CliProcess(['stream', 'read', 'orders', '--follow'], environment)
    command.child.stdout!.destroy()
    expect(await command.ended()).toEqual(silent)
  })

  it('explains removed offsets, and fails for a missing stream', async () => {
    expect(await read('--follow')).toMatchObject({ code: 1, stderr: "meshmq: NotFound: there is no stream 'orders'\n" })
    await filled(['a', 'b', 'c'], { retention: { count: 1 } })
    expect(await read('--offset', '0')).toEqual({
      code: 1,
      stdout: '',
      stderr: expect.stringMatching(/^meshmq: OffsetGone: the offsets 0 to 1 .*stream info orders.*--from first.*\n$/),
    })
    expect((await read('--from', 'first')).stdout).toBe('0:2 new c\n')
  })
})

it('stream rm asks only if the stream has messages', async () => {
  const remove = ['stream', 'rm', 'orders']
  await filled(['a', 'b'])
  expect(await answering('n\n', ...remove)).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('its 2 messages?'),
  })
  expect(await stats()).toMatchObject({ messages: 2 })
  expect(await answering('', ...remove, '--yes')).toEqual(silent)
  await filled([])
  expect(await answering('', ...remove)).toEqual(silent)
  await filled(['a'])
  expect(await mesh(...remove)).toMatchObject({ code: 2, stderr: expect.stringContaining('confirm with --yes') })
  expect(await mesh(...remove, '--yes')).toEqual(silent)
  expect(await mesh(...remove)).toMatchObject({ code: 1, stderr: expect.stringContaining('NotFound') })
})

it('stream rm says that meshmq.keys holds the keys of Redis clients', async () => {
  await client.store('meshmq.keys').declare()
  expect(await answering('n\n', 'stream', 'rm', 'meshmq.keys')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('holds the keys of Redis clients'),
  })
  expect(await answering('y\n', 'stream', 'rm', 'meshmq.keys')).toMatchObject({ code: 0 })
  await expect(client.stream('meshmq.keys').stats({ consistent: true })).rejects.toMatchObject({ code: 'NotFound' })
})

it("stream read --json has the timestamp, the binary key and the repeated headers of Kafka's records", async () => {
  await filled([])
  const producer = await connected(kafkaJsOf(cluster).producer())
  const record = { key: Buffer.of(0, 255), value: 'v', timestamp: '1500000000000', headers: { hop: ['a', 'b'] } }
  await producer.send({ topic: 'orders', messages: [record] })
  const [{ kafka }] = objectsIn(await read('--json'))
  expect(kafka).toEqual({
    timestamp: '2017-07-14T02:40:00.000Z',
    key: { type: 'Buffer', data: [0, 255] },
    headers: [
      ['hop', { type: 'Buffer', data: [97] }],
      ['hop', { type: 'Buffer', data: [98] }],
    ],
  })
})

it('route and pub know of a topic to which only a stream is bound', async () => {
  await filled([], { bind: 'orders.#' })
  expect((await mesh('route', 'orders.paid')).stdout).toMatch(/^KIND .*\nstream +orders +orders\.#\n$/)
  expect(await mesh('pub', 'orders.paid', 'a', '--require-queue')).toMatchObject({ code: 0, stderr: '' })
  expect((await mesh('pub', 'other', 'a')).stderr).toContain("no queue is bound to 'other'")
})
