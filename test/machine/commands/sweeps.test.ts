// @needs simulation
/** No command of any protocol removes the messages of what it has never used, or empties what is protected. */
import { expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { STREAM_DEFAULTS } from '../../../wire/model/protocol-defaults.ts'
import type { Operation, RedisTransaction } from '../../../wire/redis/operations.ts'
import { fc, runs } from '../../support/property.ts'
import { Chooser } from '../random/draws.ts'
import { pipelineFrame } from '../redis/client.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { scene } from '../support/scene.ts'
import { type Client, codeOf, World } from '../support/world.ts'

const PROTOCOLS = ['amqp', 'kafka', 'sqs', 'redis', 'sdk']

function pipeline(world: World, client: Client, transaction: RedisTransaction): void {
  const frame = pipelineFrame(client, [transaction])
  client.sequence += frame.topics.length
  world.apply(frame)
}

function append(world: World, client: Client, stream: string, count: number): void {
  for (let i = 0; i < count; i++) world.apply({ ...client.publishFrame('t'), attributes: [{ stream }] })
}

/** Each protocol has a queue and a stream with two messages, named `PROTOCOL.q` and `PROTOCOL.s`. */
function filled(world: World) {
  const { send, client: sdk } = scene(world)
  const clients = new Map(PROTOCOLS.map((protocol) => [protocol, world.open({ protocol, leaseMs: 1e7 })]))
  for (const [protocol, client] of clients) {
    const [queue, stream] = [`${protocol}.q`, `${protocol}.s`]
    if (protocol === 'redis') {
      const push = { type: 'push', name: queue, end: 'left', count: 2 } as const
      pipeline(world, client, { operations: [push, { type: 'append', name: stream, count: 2, creates: true }] })
      continue
    }
    client.control({ type: 'configureQueue', queue, settings: {} })
    client.control({ type: 'declareStream', stream, retention: {}, defaults: { protocol, names: ['ageMs'] } })
    send(queue, {}, {})
    append(world, sdk, stream, 2)
  }
  const countIn = (name: string) =>
    world.machine.inspect(
      ({ queues, streams }) => queues.get(name)?.length ?? streams.get(name)?.partitions[0]?.lengthFrom(0) ?? 0,
    )
  return { clients, countIn }
}

it("Kafka's refusal names the uses that count, since a fetch is none, and a remedy", () => {
  const { clients } = filled(new World())
  const effects = clients.get('kafka')!.control({ type: 'deleteStream', stream: 'sdk.s' })
  expect(JSON.stringify(effects)).toContain(
    'no Kafka client has created, configured or written to it; use the CLI or the SDK',
  )
})

/** The commands that delete, purge or list. With `isChoice` also those that name a limit or a trim for one object. */
function drawRemoval(
  random: Chooser,
  protocol: string,
  name: string,
  isChoice: boolean,
): ControlCommand | RedisTransaction {
  const [queue, stream, pattern] = [name, name, random.oneOf('#', name)]
  if (protocol === 'redis') {
    const raw = (...args: string[]) => ({ operations: [], commands: [{ database: 0, isResp3: false, args }] })
    const operations: Operation[] = [
      { type: 'delete', name },
      { type: 'expire', name, ttlMs: random.oneOf(0, 50), when: [] },
      { type: 'trim', name, length: random.below(2) },
      { type: 'trim', name, id: '99999999999999-0' },
      { type: 'describe', name },
    ]
    // It removes nothing, but must not make the stream Redis's own.
    if (!isChoice) operations.push({ type: 'erase', name, ids: ['1-1'] })
    const others = [raw('LTRIM', name, '1', '0'), raw('XTRIM', name, 'MAXLEN', '0'), raw('RENAME', name, 'other')]
    if (random.chance(0.1)) return random.pick(others)
    const transaction = { operations: [random.pick(operations), random.pick(operations)], isStrict: random.chance(0.5) }
    return random.oneOf<RedisTransaction>(transaction, transaction, raw('DEL', name), raw('UNLINK', name, 'other'))
  }
  const definition = random.oneOf<Record<string, number | string>>(
    { 'message-ttl': 1 },
    { expires: 1 },
    { 'max-length': 0 },
    { 'max-age': '1s' },
  )
  const sweeps: ControlCommand[] = [
    { type: 'deleteQueue', queue },
    { type: 'purgeQueue', queue, detached: random.chance(0.5) },
    { type: 'countQueue', queue },
    { type: 'deleteStream', stream },
    { type: 'trimStream', stream, partition: 0, offset: random.oneOf(1, 2) },
    { type: 'setPolicy', policy: 'p', pattern: '', definition, ...(isChoice && { amqpOnly: false }) },
  ]
  // Tools look up and tag all that they list. That must not count as a use.
  const lookup = { retention: {}, bind: [stream], defaults: { protocol, names: STREAM_DEFAULTS }, ifAbsent: true }
  const tags = { protocol: { name: protocol, values: { team: 'a' } } }
  if (protocol === 'sqs') sweeps.push({ type: 'configureQueue', queue, settings: tags, ifProtocol: null })
  if (protocol === 'kafka' && name.endsWith('.s')) sweeps.push({ type: 'declareStream', stream, ...lookup })
  const settings = random.oneOf({ ttlMs: 1 }, { maxLength: 0, overflow: 'drop-oldest' } as const)
  const retention = { ageMs: random.oneOf(1, 1000) }
  const choices: ControlCommand[] = [
    { type: 'configureQueue', queue, settings },
    { type: 'overrideSettings', queues: pattern, settings },
    { type: 'setRetention', stream, retention },
    { type: 'declareStream', stream, retention, ifAbsent: random.chance(0.5) },
    { type: 'configureStream', stream, retention, compacted: random.chance(0.3), config: '', formerConfig: '' },
  ]
  return random.pick(isChoice ? [...sweeps, ...choices] : sweeps)
}

function applyRemovals(
  random: Chooser,
  world: World,
  client: Client,
  protocol: string,
  names: string[],
  isChoice: boolean,
) {
  for (let step = 0; step < 60; step++) {
    const removal = drawRemoval(random, protocol, random.pick(names), isChoice)
    if ('type' in removal) client.control(removal)
    else pipeline(world, client, removal)
    world.advance(random.oneOf(0, 10, 2000))
  }
  world.advance(5000)
}

const NAMES = PROTOCOLS.flatMap((protocol) => [`${protocol}.q`, `${protocol}.s`])

it.each(PROTOCOLS.slice(0, -1))('The sweeps of %s spare what it has never used', async (protocol) => {
  const emptied = new Set<string>()
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const world = seed % 8 === 0 ? new MirroredWorld() : new World()
    const { clients, countIn } = filled(world)
    applyRemovals(new Chooser(seed), world, clients.get(protocol)!, protocol, NAMES, false)
    for (const name of NAMES) if (countIn(name) < 2) emptied.add(name)
  })
  await fc.assert(property, { numRuns: Math.max(8, runs(60)) })
  expect([...emptied].sort()).toEqual([`${protocol}.q`, `${protocol}.s`])
})

it.each(PROTOCOLS)('No trim or limit of %s empties what is protected', async (protocol) => {
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const world = new World()
    const { clients, countIn } = filled(world)
    clients.get('sdk')!.control({ type: 'protect', pattern: '#' })
    const names = NAMES.filter((name) => name.startsWith(protocol) || name.startsWith('sdk'))
    applyRemovals(new Chooser(seed), world, clients.get(protocol)!, protocol, names, true)
    expect(NAMES.filter((name) => countIn(name) < (name.endsWith('.q') ? 2 : 1))).toEqual([])
  })
  await fc.assert(property, { numRuns: runs(60), endOnFailure: true })
})

it('A protected stream accepts a trim and a retention that leave its messages, and any retention while it is empty', () => {
  const { world, client } = scene()
  client.control({ type: 'protect', pattern: '#' })
  client.control({ type: 'declareStream', stream: 's', retention: {} })
  const retain = (retention: object) => codeOf(client.control({ type: 'setRetention', stream: 's', retention }))
  expect([retain({ ageMs: 1 }), retain({})]).toEqual(['ok', 'ok'])
  append(world, client, 's', 2)
  const limits = [{ count: 1 }, { ageMs: 3_600_000 }, { count: 2 }, { ageMs: 7 * 86_400_000 }]
  expect(limits.map(retain)).toEqual(['Forbidden', 'Forbidden', 'ok', 'ok'])
  expect(codeOf(client.control({ type: 'trimStream', stream: 's', partition: 0, offset: 1 }))).toBe('ok')
})

it.each([
  { type: 'declareQueue', queue: 'q' },
  { type: 'configureQueue', queue: 'q', settings: {} },
] as const)("The SDK's $type ends AMQP's auto-delete and x-expires, and a send does not", (declaration) => {
  const { world, send } = scene()
  const [amqp, sdk] = [world.open({ protocol: 'amqp' }), world.open({ protocol: 'sdk' })]
  const settings = { durable: false, expiresMs: 50, amqp: { autoDelete: true, 'x-expires': 50 } }
  amqp.control({ type: 'configureQueue', queue: 'q', settings })
  send('q', {})
  sdk.control({ type: 'declareQueue', queue: 'q', durable: false })
  sdk.control({ type: 'configureQueue', queue: 'q', settings: { durable: false } })
  expect(world.machine.queues.stats('q')).toMatchObject({ durable: false, expiresMs: 50 })
  expect(codeOf(sdk.control(declaration))).toBe('ok')
  sdk.control({ type: 'consume', queue: 'q', prefetch: 1, visibilityTimeoutMs: 1_000 })
  sdk.control({ type: 'closeSession' })
  world.advance(2_000)
  expect(world.machine.queues.stats('q')).toMatchObject({ durable: true, ready: 1 })
})

it('The override of a name goes when a manager deletes the queue, and outlives an expiry and other users', () => {
  const { world, client, configure, set } = scene()
  client.control({ type: 'setUser', user: 'app', rights: { configure: ['#'] } })
  const patterns = () => world.machine.queues.overrides().map(({ pattern }) => pattern)
  for (const pattern of ['q', '#']) set(pattern, { ttlMs: 1 })
  configure('q', { expiresMs: 5 })
  world.advance(10)
  expect(world.machine.queues.kindOf('q')).toBeUndefined()
  configure('q')
  expect(codeOf(world.open({ user: 'app' }).control({ type: 'deleteQueue', queue: 'q' }))).toBe('ok')
  expect(patterns()).toEqual(['q', '#'])
  configure('q')
  client.control({ type: 'deleteQueue', queue: 'q' })
  expect(patterns()).toEqual(['#'])
})

it('The upgrade takes the policies from the objects of other protocols, and removes no message', () => {
  const world = new MirroredWorld()
  const { client, configure, send, ready } = scene(world, 9)
  configure('own', { amqp: {} })
  configure('other')
  client.control({ type: 'declareStream', stream: 's', retention: { ageMs: 1000 } })
  client.control({ type: 'setPolicy', policy: 'a', pattern: '', definition: { 'max-age': '1D' } })
  client.control({ type: 'setPolicy', policy: 'b', pattern: '', definition: { expires: 20_000 } })
  send('other', {})
  append(world, client, 's', 1)
  world.advance(10_000)
  world.raise(10)
  for (let i = 0; i < 2; i++) world.advance(21_000)
  expect(world.machine.queues.kindOf('own')).toBeUndefined()
  expect([ready('other'), world.machine.streams.partition('s', 0)!.offsets.first]).toEqual([[1], 0])
})
