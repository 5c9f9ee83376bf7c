import { readFileSync } from 'node:fs'
import path from 'node:path'
import { describe, expect, it } from 'vitest'
import { MEMBERS_MAX } from '../../node/config/cluster-size.ts'
import { parseNodeOptions } from '../../node/config/config.ts'
import type { NodeOptions } from '../../node/index.ts'
import { silentLogger } from '../../node/logging/logger.ts'
import { MeshError } from '../../wire/errors.ts'
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'

const three = { n1: 'ws://127.0.0.1:7101', n2: 'ws://127.0.0.1:7102', n3: 'ws://127.0.0.1:7103' }
const valid: NodeOptions = { id: 'n1', listen: '127.0.0.1:7101', dataDir: './data/n1', cluster: three, logger: false }

function rejection(input: unknown): string {
  try {
    parseNodeOptions(input)
  } catch (error) {
    expect(error).toBeInstanceOf(MeshError)
    expect((error as MeshError).code).toBe('Validation')
    return (error as MeshError).message
  }
  throw new Error('it was accepted')
}

describe('parseNodeOptions', () => {
  it('fills in the defaults', () => {
    const { logger, ...config } = parseNodeOptions(valid)
    expect(logger).toBe(silentLogger)
    expect(config).toEqual({
      advertise: 'ws://127.0.0.1:7101',
      hasSecret: false,
      join: [],
      voter: false,
      adapters: {},
      heapBudgetBytes: 0,
      proxyProtocol: [],
      issuers: {},
      id: 'n1',
      listen: { host: '127.0.0.1', port: 7101 },
      dataDir: path.join(process.cwd(), 'data', 'n1'),
      cluster: three,
      clusterName: 'meshmq',
      secret: 'meshmq-loopback',
      tokens: [],
      origins: [],
      queueSeriesMax: 1_000,
      heartbeatMs: 200,
      electionTimeoutMs: 600,
      tickMs: 10,
      nodeGraceMs: 10_000,
      sessionLeaseMs: 60_000,
      detachGraceMs: 1_000,
      clientHeartbeatMs: 5_000,
      drainMs: 5_000,
      leaderlessCloseMs: 5_000,
      handshakeTimeoutMs: 5_000,
      connectionsMax: 10_000,
      clientBufferBytesMax: 16_777_216,
      gatewayPendingBytesMax: 67_108_864,
      peerBufferBytesMax: 67_108_864,
      entryCacheBytes: 67_108_864,
      journalBytesMax: 536_870_912,
      journalMs: 604_800_000,
      checkpointBytes: 67_108_864,
      trailingLogBytesMax: 268_435_456,
      segmentBytes: 33_554_432,
      diskReserveBytes: 268_435_456,
      loopbackOnly: true,
      machineVersionMax: MACHINE_VERSION,
    })
  })

  it('keeps the given options', () => {
    const logger = { debug() {}, info() {}, warn() {}, error() {} }
    const given = {
      clusterName: 'shop',
      secret: 's3cret',
      tokens: ['t1', 't2'],
      heartbeatMs: 50,
      electionTimeoutMs: 300,
    }
    expect(parseNodeOptions({ ...valid, ...given, logger })).toMatchObject({ ...given, logger })
  })

  it('waits for a slow election before it gives up on the leader or on a node, unless told otherwise', () => {
    const slow = { ...valid, electionTimeoutMs: 3_000 }
    expect(parseNodeOptions(slow)).toMatchObject({ leaderlessCloseMs: 15_000, nodeGraceMs: 15_000 })
    const given = { leaderlessCloseMs: 100, nodeGraceMs: 200 }
    expect(parseNodeOptions({ ...slow, ...given })).toMatchObject(given)
  })

  it('accepts the largest and the smallest segment size, and derives the reserve from it', () => {
    const reserveOf = (change: Partial<NodeOptions>) => parseNodeOptions({ ...valid, ...change }).diskReserveBytes
    expect(reserveOf({ segmentBytes: 2 ** 30 })).toBe(2 ** 32)
    expect(reserveOf({ segmentBytes: 2 ** 21 })).toBe(2 ** 28)
    expect(reserveOf({ segmentBytes: 2 ** 21, diskReserveBytes: 12 * 2 ** 20 })).toBe(12 * 2 ** 20)
    expect(reserveOf({ segmentBytes: 2 ** 30, diskReserveBytes: 0 })).toBe(0)
  })

  it('drops the trailing slash of a member URL, so that spellings compare equal', () => {
    expect(parseNodeOptions({ ...valid, cluster: { n1: 'ws://127.0.0.1:7101/' } }).cluster).toEqual({ n1: three.n1 })
  })

  it('accepts port 0 for a node that no peer dials', () => {
    const single = { ...valid, listen: '127.0.0.1:0', cluster: { n1: 'ws://127.0.0.1:0' } }
    expect(parseNodeOptions(single).listen.port).toBe(0)
  })

  it.each<[string, unknown, RegExp]>([
    ['nothing at all', undefined, /expected object/],
    ['an unknown option', { ...valid, heartBeatMs: 5 }, /heartBeatMs/],
    ['no id', { ...valid, id: undefined }, /^id: /],
    ['an id with a slash', { ...valid, id: '../n1' }, /^id: must be a node id/],
    ['a listen address without a port', { ...valid, listen: '127.0.0.1' }, /^listen: must be host:port/],
    ['a heap budget that was meant as MiB', { ...valid, heapBudgetBytes: 512 }, /^heapBudgetBytes: .* in bytes/],
    ['an empty data directory', { ...valid, dataDir: '' }, /^dataDir: /],
    ['a cluster that is a list', { ...valid, cluster: ['ws://127.0.0.1:7101'] }, /^cluster: /],
    ['neither cluster nor join', { ...valid, cluster: undefined }, /^cluster: must be given, or else join/],
    ['a join that is no list', { ...valid, join: 'ws://127.0.0.1:1' }, /^join: must be a list of URLs/],
    ['a join without a scheme', { ...valid, join: ['127.0.0.1:1'] }, /^join.0: must be ws:/],
    ['a wildcard to advertise', { ...valid, advertise: 'ws://0.0.0.0:1' }, /^advertise: must be an address/],
    [
      'a join without an own address',
      { ...valid, cluster: {}, listen: '127.0.0.1:0', join: ['ws://127.0.0.1:1'] },
      /^advertise: must be given/,
    ],
    ['a remote join without a secret', { ...valid, join: ['ws://10.0.0.1:1'] }, /^secret: must be given/],
    ['an empty cluster', { ...valid, cluster: {} }, /^cluster: lacks this node's own id 'n1'/],
    ['a cluster without this node', { ...valid, id: 'n4' }, /^cluster: lacks this node's own id 'n4'/],
    ['two members with one URL', { ...valid, cluster: { n1: three.n1, n2: `${three.n1}/` } }, /^cluster: two members/],
    ['an http URL', { ...valid, cluster: { n1: 'http://127.0.0.1:7101' } }, /^cluster\.n1: must be ws:/],
    ['a URL with a path', { ...valid, cluster: { n1: 'ws://127.0.0.1:7101/peer' } }, /^cluster\.n1: must be ws:/],
    ['a URL with credentials', { ...valid, cluster: { n1: 'ws://a:b@127.0.0.1:7101' } }, /^cluster\.n1: must be ws:/],
    ['a peer at port 0', { ...valid, cluster: { ...three, n2: 'ws://127.0.0.1:0' } }, /^cluster\.n2: port 0/],
    [
      'its own port 0 among others',
      { ...valid, listen: 'localhost:0', cluster: { ...three, n1: 'ws://127.0.0.1:0' } },
      /n1: port 0/,
    ],
    ['an empty secret', { ...valid, secret: '' }, /^secret: /],
    ['an empty token', { ...valid, tokens: ['a', ''] }, /^tokens\.1: /],
    [
      'a token that fits no header',
      { ...valid, tokens: ['a', 'b c'] },
      /^tokens\.1: must be printable ASCII without spaces/,
    ],
    ['an app’s origin with a path', { ...valid, origins: ['tauri://localhost/x'] }, /^origins\.0: must be an origin/],
    ['an origin without a scheme', { ...valid, origins: ['localhost'] }, /^origins\.0: must be an origin/],
    ['an origin with a path', { ...valid, origins: ['https://app.example.com/x'] }, /^origins\.0: must be an origin/],
    ['a logger without warn', { ...valid, logger: { debug() {}, info() {}, error() {} } }, /^logger: must be a logger/],
    ['an unknown log level', { ...valid, logger: 'loud' }, /^logger: /],
    ['a fraction of a millisecond', { ...valid, tickMs: 0.5 }, /^tickMs: /],
    ['a number as text', { ...valid, heartbeatMs: '100' }, /^heartbeatMs: /],
    ['a tick above the heartbeat', { ...valid, tickMs: 300 }, /^tickMs: must not be above heartbeatMs/],
    [
      'an election timeout of one heartbeat',
      { ...valid, heartbeatMs: 100, electionTimeoutMs: 100 },
      /^electionTimeoutMs: must be at least/,
    ],
    ['a file of the log below one entry', { ...valid, segmentBytes: 2 ** 21 - 1 }, /^segmentBytes: /],
    ['a file of the log beyond a gibibyte', { ...valid, segmentBytes: 2 ** 30 + 1 }, /^segmentBytes: /],
    [
      'a reserve below what a node writes while it refuses publishes',
      { ...valid, segmentBytes: 2 ** 21, diskReserveBytes: 12 * 2 ** 20 - 1 },
      /^diskReserveBytes: must be 0 or at least 12582912: two files/,
    ],
    ['a buffer below one frame', { ...valid, clientBufferBytesMax: 1024 }, /^clientBufferBytesMax: /],
  ])('rejects %s', (_, input, message) => {
    expect(rejection(input)).toMatch(message)
  })

  it('rejects too many members', () => {
    const ids = Array.from({ length: MEMBERS_MAX + 1 }, (_, i) => `n${i}`)
    const cluster = Object.fromEntries(ids.map((id, i) => [id, `ws://127.0.0.1:${7101 + i}`]))
    expect(rejection({ ...valid, cluster })).toMatch(/^cluster: has 10 members/)
  })

  it('names every invalid field', () => {
    expect(rejection({ ...valid, id: '', tickMs: 0 })).toMatch(/^id: .*; tickMs: /)
  })

  it('never repeats a secret in its message', () => {
    expect(rejection({ ...valid, secret: 5, tokens: ['hunter2', 7], id: '' })).not.toMatch(/hunter2/)
  })
})

it('an adapter that listens beyond loopback requires tokens', () => {
  const options = { ...valid, line: { listen: '0.0.0.0:4242' } }
  const problem = 'tokens: must hold at least one, because line.listen is a non-loopback address'
  expect(() => parseNodeOptions(options, { line: {} })).toThrow(problem)
  expect(() => parseNodeOptions({ ...options, tokens: ['t1'] }, { line: {} })).toThrow(
    'tokens.0: must have at least 16',
  )
  expect(parseNodeOptions({ ...options, tokens: ['the-token-of-the-node'] }, { line: {} }).adapters).toEqual({
    line: { listen: { host: '0.0.0.0', port: 4242 } },
  })
})

it('a node cannot be held back below the machine version of the previous release', () => {
  expect(parseNodeOptions({ ...valid, machineVersionMax: MACHINE_VERSION_MIN }).machineVersionMax).toBe(
    MACHINE_VERSION_MIN,
  )
  expect(rejection({ ...valid, machineVersionMax: MACHINE_VERSION_MIN - 1 })).toMatch(
    /^machineVersionMax: .* stay on that release/,
  )
})

it('the doc comment of each numeric option states its default', () => {
  const types = readFileSync(new URL('../../node/config/options.ts', import.meta.url), 'utf8')
  const [source] = /^export interface BaseNodeOptions .*?^}/ms.exec(types)!
  const comments = source.replaceAll(/\n +\* /g, ' ').matchAll(/Default: ([\d,]*\d(?: MiB)?)[^/]*\/\s+readonly (\w+)/g)
  // The default of machineVersionMax rises with each release.
  const { machineVersionMax: _, ...config } = parseNodeOptions(valid)
  const defaults = Object.entries(config).flatMap(([name, value]) => {
    if (typeof value !== 'number') return []
    return [[name, name.includes('Bytes') ? `${value / 2 ** 20} MiB` : value.toLocaleString('en')]]
  })
  expect(Object.fromEntries([...comments].map(([, text, name]) => [name, text]))).toEqual(Object.fromEntries(defaults))
})

describe('a node that others can reach', () => {
  const closed = { secret: 's'.repeat(16), tokens: ['t'.repeat(16)] }

  it.each([
    ['a wildcard listen address', { listen: '0.0.0.0:7101' }],
    ['an IPv6 wildcard', { listen: '[::]:7101' }],
    ['a member on another machine', { cluster: { ...three, n2: 'ws://10.0.0.2:7102' } }],
    ['its own name in the network', { cluster: { ...three, n1: 'ws://n1:7101' } }],
  ])('does not start without a secret and tokens: %s', (_, change) => {
    expect(rejection({ ...valid, ...change })).toMatch(/^secret: must be given/)
    expect(rejection({ ...valid, ...change, secret: closed.secret })).toMatch(/^tokens: must hold at least one/)
    expect(rejection({ ...valid, ...change, ...closed, secret: 'meshmq-loopback' })).toMatch(/^secret: must not be/)
    expect(parseNodeOptions({ ...valid, ...change, ...closed }).loopbackOnly).toBe(false)
  })

  it.each([
    [{ secret: `${'s'.repeat(15)}\n` }, /^secret: must have at least 16 characters/],
    [{ secret: ['short', 'shorter'] }, /^secret: must have at least 16 characters/],
    [{ secret: [closed.secret, 'meshmq-loopback\n'] }, /^secret: must not be the public one/],
    [{ secret: [] }, /^secret: /],
    [{ secret: [closed.secret, 7] }, /^secret: must be a string, or a list/],
    [{ tokens: [...closed.tokens, 't'.repeat(15)] }, /^tokens\.1: must have at least 16 characters/],
  ])('refuses %j', (change, problem) => {
    expect(rejection({ ...valid, ...closed, listen: '0.0.0.0:7101', ...change })).toMatch(problem)
  })

  it('accepts a short secret beside a long one, so that it can be replaced', () => {
    const secret = ['short', closed.secret]
    const config = parseNodeOptions({ ...valid, ...closed, listen: '0.0.0.0:7101', secret })
    expect(config).toMatchObject({ secret, hasSecret: true })
  })

  it.each(['ws://localhost:7101', 'ws://[::1]:7101', 'ws://127.0.0.5:7101'])('needs neither at %s', (url) => {
    expect(parseNodeOptions({ ...valid, cluster: { n1: url } }).loopbackOnly).toBe(true)
  })
})

it('accepts an origin as browsers send it, including that of an extension, an app or a file', () => {
  const origins = [
    'https://app.example.com:8443',
    'chrome-extension://ddkjiahejlhfcafbddmgiahcphecmpfh',
    'safari-web-extension://0D1C2B3A-1111-2222-3333-444455556666',
    'tauri://localhost',
    'null',
    'file://',
  ]
  expect(parseNodeOptions({ ...valid, origins }).origins).toEqual(origins)
})

describe('TLS', () => {
  const files = { cert: 'n1.pem', key: 'n1-key.pem' }
  const far = {
    listen: '10.0.0.1:7101',
    cluster: { n1: 'ws://10.0.0.1:7101', n2: 'ws://n2' },
    tokens: ['the-token-of-the-node'],
  }

  it('makes a secret unnecessary if all members must present certificates', () => {
    const withAuthority = { ...files, ca: 'ca.pem' }
    expect(() => parseNodeOptions({ ...valid, ...far, tls: withAuthority })).not.toThrow()
    const needed = 'secret: must be given'
    expect(() => parseNodeOptions({ ...valid, ...far, tls: files })).toThrow(needed)
    expect(() => parseNodeOptions({ ...valid, ...far, tls: { ...withAuthority, plain: 'allow' } })).toThrow(needed)
  })

  it('is used for every member, unless connections without it are allowed', () => {
    const { cluster } = parseNodeOptions({ ...valid, ...far, secret: 'the-secret-of-the-members', tls: files })
    expect(cluster).toEqual({ n1: 'wss://10.0.0.1:7101', n2: 'wss://n2:80' })
    const allowed = parseNodeOptions({
      ...valid,
      ...far,
      secret: 'the-secret-of-the-members',
      tls: { ...files, plain: 'allow' },
    })
    expect(allowed.cluster).toEqual({ n1: 'ws://10.0.0.1:7101', n2: 'ws://n2' })
  })

  it('reports an unknown field with a suggestion', () => {
    expect(() => parseNodeOptions({ ...valid, tls: { ...files, cart: 'a' } })).toThrow(
      "tls.cart: there is no such option; did you mean 'cert'?",
    )
  })
})
