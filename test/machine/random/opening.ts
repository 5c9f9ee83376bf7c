/**
 * How random logs begin, so that their operations find something to work on. Each generator makes the frames of one
 * entry.
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { exchangeKinds } from '../../../wire/model/exchange.ts'
import { LINKS_STORE } from '../../../wire/model/links/link.ts'
import { markerOf } from '../../../wire/model/links/marker.ts'
import { STREAM_DEFAULTS } from '../../../wire/model/protocol-defaults.ts'
import type { QueueSettings } from '../../../wire/model/queue-settings.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import type { Model } from '../model/model.ts'
import type { ModelSession } from '../model/state.ts'
import type { TestFrame } from '../support/frames.ts'
import { firstConsumerGroups } from './consumer-groups.ts'
import type { Chooser } from './draws.ts'
import { SUBSCRIPTION } from './exchanges.ts'
import { drawMatch, drawUnread } from './groups.ts'
import { firstPolicy } from './policies.ts'
import { MESSAGES } from './schedules.ts'
import { drawSettings } from './settings.ts'
import { drawRetention } from './streams.ts'
import { author, customerUser, dividedUser, firstUsers, revocation } from './users.ts'

/** No visibility timeout ends together with these. */
const LONG = { leaseMs: 2003, detachGraceMs: 103 }

/** Each exceeds one of bob's quotas for streams. */
const BEYOND_RESERVATIONS: readonly ControlCommand[] = [
  { type: 'declareStream', stream: 'b.q', retention: {}, keys: true, maxKeys: 6 },
  { type: 'declareStream', stream: 'b.q', retention: {}, latest: true, maxKeys: 2, maxBytes: 1101 },
  { type: 'declareStream', stream: 'b.q', retention: {}, partitions: 4 },
]

/** Three sessions on two nodes, three bound queues, and consumers that compete. */
export function* opening(model: Model): Iterable<TestFrame> {
  yield* newSession(model, 'n1', undefined, [
    { type: 'declareQueue', queue: 'a' },
    { type: 'bind', queue: 'a', pattern: 'x.#' },
    { type: 'consume', queue: 'a', prefetch: 3, visibilityTimeoutMs: 1000, reportsStarts: true },
    { type: 'consume', queue: 'a', prefetch: 2, visibilityTimeoutMs: 100 },
    { type: 'listen', pattern: 'x.*' },
  ])
  yield* newSession(model, 'n2', undefined, [
    { type: 'declareQueue', queue: 'b.c', durable: false },
    { type: 'bind', queue: 'b.c', pattern: '#' },
    { type: 'consume', queue: 'a', prefetch: 4, visibilityTimeoutMs: 100, reportsStarts: true },
    { type: 'consume', queue: 'b.c', prefetch: 2, visibilityTimeoutMs: 1000 },
  ])
  yield* newSession(model, 'n1', undefined, [
    { type: 'declareQueue', queue: 'd', exclusive: true },
    { type: 'bind', queue: 'd', pattern: '*.y' },
    { type: 'bind', queue: 'd', pattern: 'x.*' },
    { type: 'consume', queue: 'd', prefetch: 50, visibilityTimeoutMs: 1000, reportsStarts: true },
  ])
}

/**
 * The setup that follows as soon as version 4 or a later one is in effect: failures count, and a consumer takes the
 * dead letters. Each log has different settings, and most have exchanges, users, streams, an override and an unused queue.
 */
export function* openingOfVersion4(model: Model, random: Chooser): Iterable<TestFrame> {
  const mostly = (...commands: ControlCommand[]) => (random.chance(0.7) ? commands : [])
  const users = mostly(...firstUsers)
  yield* newSession(model, 'n2', undefined, [
    { type: 'configureQueue', queue: 'e', settings: { retry: { initialMs: 10 } } },
    { type: 'configureQueue', queue: 'a', settings: { maxAttempts: 3, retry: { initialMs: 4 }, deadLetter: 'e' } },
    ...['a', 'a', 'b.c', 'e'].map(
      (queue) => ({ type: 'configureQueue', queue, settings: drawSettings(random, 0) }) as const,
    ),
    ...mostly({ type: 'consume', queue: 'e', prefetch: 1, visibilityTimeoutMs: 300, channel: 0, priority: 1 }),
    ...mostly(
      {
        type: 'configureQueue',
        queue: 'f',
        settings: { expiresMs: 2000, ...random.maybe(0.3, { amqp: {} }), ...drawSettings(random, 1) },
      },
      { type: 'bind', queue: 'f', pattern: 'x.z' },
    ),
    ...mostly(
      { type: 'declareExchange', exchange: 'x', kind: random.pick(exchangeKinds), deduplicates: random.chance(0.5) },
      { type: 'bindExchange', exchange: 'x', queue: 'a', key: 'x.y' },
    ),
    ...mostly(
      { type: 'addVirtualHost', virtualHost: 'b', adopt: true },
      { type: 'bindExchange', exchange: 'b.amq.topic', queue: 'e', key: random.oneOf('c', '#') },
    ),
    ...mostly(
      { type: 'declareExchange', exchange: 'y', kind: 'consistent-hash', delayed: true },
      ...['a', 'b.c'].map(
        (queue) => ({ type: 'bindExchange', exchange: 'y', queue, key: random.oneOf('1', '3') }) as const,
      ),
    ),
    ...mostly(
      {
        type: 'declareExchange',
        exchange: SUBSCRIPTION.exchange,
        kind: 'direct',
        protocol: { name: 'sns', values: {} },
      },
      // The last three do not exist yet: a queue for receives, a group, and a queue of bob.
      ...['b.c', 'f', 'g', 's.g', 'sub.2'].map((queue) => ({ type: 'bindExchange', ...SUBSCRIPTION, queue }) as const),
    ),
    ...mostly({ type: 'overrideSettings', queues: 'b.*', settings: { visibilityTimeoutMs: 230 } }),
    ...mostly({ type: 'overrideSettings', queues: random.oneOf('b.c', 'd', 'f'), settings: drawSettings(random, 0) }),
    ...mostly({
      type: 'setSchedule',
      schedule: 's',
      everyMs: 100,
      ...random.oneOf({ topic: 'x.y' }, { topic: 'x.y' }, { queue: 'f' }, { queue: 'gone' }),
      message: MESSAGES[0]!,
    }),
    ...users,
  ])
  if (model.machineVersion >= 6 && random.chance(0.5)) yield* newSession(model, 'n2', undefined, [firstPolicy(random)])
  if (model.machineVersion >= 5 && random.chance(0.7)) yield* firstStreams(model, random)
  if (model.streams.length > 0 && random.chance(0.8)) yield* firstGroups(model, random)
  if (model.streams.length > 0 && random.chance(0.6)) yield* firstKeys(model, random)
  if (model.machineVersion >= 7 && model.streams.length > 0 && random.chance(0.5)) yield* firstMarkers(model)
  if (model.machineVersion >= 5 && random.chance(0.7)) yield* firstResults(model, random)
  if (model.machineVersion >= 5 && random.chance(0.8)) yield* firstConsumerGroups(model, random)
  if (model.machineVersion >= 5 && random.chance(0.6)) yield* firstTakes(model, random)
  if (users.length === 0) return
  if (model.machineVersion >= 6 && random.chance(0.5)) yield* firstAuthor(model, random)
  yield* newSession(model, 'n1', 'ann', subscription('sub.1', 'w'))
  yield* newSession(model, 'n2', 'bob', [
    ...(model.machineVersion >= 5 && random.chance(0.4) ? BEYOND_RESERVATIONS : []),
    ...subscription('sub.2', 'x.y'),
    { type: 'consume', queue: 'sub.2', prefetch: 2, visibilityTimeoutMs: 1000 },
    // One more than his quota allows.
    ...(random.chance(0.2) ? subscription('sub.3', 'x.y') : []),
  ])
  if (random.chance(0.4)) yield* beyondQuotas(model)
  if (model.machineVersion >= 10 && random.chance(0.5)) yield* firstCustomers(model)
  if (model.machineVersion < 6 || random.chance(0.3)) return
  yield* newSession(model, 'n1', 'ann', [
    dividedUser(random),
    { type: 'setUser', user: 'bob', quotas: { connections: null } },
  ])
  // Declarations of what mostly exists, which need no permission to configure.
  yield* newSession(model, 'n2', 'bob', [
    { type: 'declareQueue', queue: 'a' },
    { type: 'configureQueue', queue: 'a', settings: { deadLetter: 'e' }, mustMatch: random.chance(0.3) },
    { type: 'bind', queue: 'f', pattern: 'x.z' },
    { type: 'declareExchange', exchange: 'x', kind: 'direct' },
    { type: 'bindExchange', exchange: 'x', queue: 'a', key: 'x.y' },
    { type: 'declareStream', stream: 's', retention: { ageMs: 1, bytes: 1, count: 1 }, ifAbsent: random.chance(0.3) },
    { type: 'declareGroup', stream: 's', queue: 's.g' },
  ])
}

/** Two principals of one user each set up their own things, and try those of the other. */
function* firstCustomers(model: Model): Iterable<TestFrame> {
  yield* newSession(model, 'n1', undefined, [customerUser])
  for (const sub of ['c', 'y']) {
    yield* newSession(model, 'n2', `bob sub=${sub}`, [
      ...subscription(`sub.${sub}`, 'x.y'),
      { type: 'configureQueue', queue: 'b.c', settings: { deadLetter: 'a' } },
      { type: 'setSchedule', schedule: `b.${sub}`, everyMs: 500, topic: `x.${sub}`, message: MESSAGES[0]! },
      { type: 'pauseSchedule', schedule: 'b.c' },
      { type: 'move', queue: `b.${sub}`, to: 'a', perSecond: 1 },
    ])
    const session = model.sessions.at(-1)
    if (session?.to === undefined) continue
    const stamp = { session: session.id, epoch: session.to.epoch, seen: 0, sequence: session.lastSequence + 1 }
    const attributes = [1, 2, 1].map((number) => ({ key: `${sub}.${number}` }))
    yield { kind: 'publish', ...stamp, topics: ['#a', '#a', '#a'], attributes }
  }
}

/** A user sets up things that depend on its permissions from then on, and mostly loses one of these. */
function* firstAuthor(model: Model, random: Chooser): Iterable<TestFrame> {
  const deadLetter = random.oneOf<QueueSettings['deadLetter']>(
    'e',
    'e',
    's',
    { topic: 's' },
    { exchange: 'x', key: 'x.y' },
  )
  yield* newSession(model, 'n1', undefined, [author])
  yield* newSession(model, 'n2', 'eve', [
    { type: 'configureQueue', queue: 'a', settings: { deadLetter: null } },
    { type: 'configureQueue', queue: 'a', settings: { deadLetter } },
    { type: 'declareGroup', stream: 's', queue: 's.h' },
    { type: 'consume', queue: 's.h', prefetch: 1, visibilityTimeoutMs: 1000 },
    { type: 'move', queue: random.oneOf('a', 's.h'), to: 'e', perSecond: 1 },
  ])
  if (random.chance(0.7)) yield* newSession(model, 'n1', undefined, [revocation(random)])
}

/** The newest session declares two streams. One of them gets a batch now, which may be sealed, and another one after a long delay. */
function* firstStreams(model: Model, random: Chooser): Iterable<TestFrame> {
  const { id, to, lastSequence } = model.sessions.at(-1)!
  const sender = { session: id, epoch: to!.epoch, seen: 0 }
  const isDeclaredAgain = random.chance(0.4)
  for (const [i, stream] of ['s', 'b.s'].entries()) {
    const bind = i === 0 ? ['v', random.oneOf('x.#', '*.y', 'w')] : [random.oneOf('#', 'x.z', 'v')]
    const settings = { retention: drawRetention(random), partitions: random.oneOf(1, 3), bind, segmentBytes: 16_384 }
    yield {
      kind: 'control',
      ...sender,
      sequence: lastSequence + 1 + i,
      command: {
        type: 'declareStream',
        stream,
        ...settings,
        ...random.maybe(0.4, { amqp: {} }),
        ...random.maybe(isDeclaredAgain ? 1 : 0.2, { defaults: { protocol: 'kafka', names: STREAM_DEFAULTS } }),
      },
    }
  }
  const attributes = [{}, {}, { delayMs: 5003 }, { delayMs: 5003 }]
  const sizes = [random.oneOf(2, 3_500, 5_000), 2, 2, random.oneOf(2, 5_000)]
  const topics = attributes.map(() => 'v')
  yield { kind: 'publish', ...sender, sequence: lastSequence + 3, topics, attributes, sizes }
  // This queue gets every topic. Without its copies, only streams keep these messages in the log.
  yield { kind: 'control', ...sender, sequence: lastSequence + 7, command: { type: 'purgeQueue', queue: 'b.c' } }
  const command = { type: 'declareStream', stream: 's', retention: random.oneOf({ count: 1 }, { bytes: 3 }) } as const
  if (isDeclaredAgain) yield { kind: 'control', ...sender, sequence: lastSequence + 8, command }
}

/** The newest session declares a stream with keys and a store, and each gets two keys. */
function* firstKeys(model: Model, random: Chooser): Iterable<TestFrame> {
  const { id, to, lastSequence } = model.sessions.at(-1)!
  const sender = { session: id, epoch: to!.epoch, seen: 0 }
  const commands = [
    { stream: 'z.s', keys: true, retention: random.oneOf({}, { count: 3 }), segmentBytes: 16_384 },
    { stream: 'f', latest: true, retention: {}, maxBytes: random.oneOf(1_100, 9_000) },
  ]
  for (const [i, fields] of commands.entries()) {
    const more = { maxKeys: random.oneOf(3, 9), bind: ['u', random.oneOf('w', 'x.z')] }
    yield {
      kind: 'control',
      ...sender,
      sequence: lastSequence + 1 + i,
      command: { type: 'declareStream', ...fields, ...more },
    }
  }
  const attributes = [{ key: 'k' }, { key: 'l' }]
  yield {
    kind: 'publish',
    ...sender,
    sequence: lastSequence + 3,
    topics: ['u', 'u'],
    attributes,
    sizes: [2, random.oneOf(2, 5_000)],
  }
}

/** The newest session marks two streams as having links from the cluster `eu`. */
function* firstMarkers(model: Model): Iterable<TestFrame> {
  const session = model.sessions.at(-1)!
  const sender = () => ({ session: session.id, epoch: session.to!.epoch, seen: 0, sequence: session.lastSequence + 1 })
  const stream = LINKS_STORE
  const command = { type: 'declareStream', stream, latest: true, retention: {}, maxKeys: 9, maxBytes: 9_000 } as const
  yield { kind: 'control', ...sender(), command }
  const attributes = ['s', 'b.s'].map((name) => ({ stream, key: markerOf('eu', name) }))
  yield { kind: 'publish', ...sender(), topics: attributes.map(() => storeDestination(stream)), attributes }
}

/** The newest session mostly makes a stream seal, and declares a group of each stream, mostly with consumers. */
function* firstGroups(model: Model, random: Chooser): Iterable<TestFrame> {
  const session = model.sessions.at(-1)!
  const sender = () => ({ session: session.id, epoch: session.to!.epoch, seen: 0, sequence: session.lastSequence + 1 })
  if (random.chance(0.7)) yield { kind: 'publish', ...sender(), topics: ['v', 'x.y', 'v'], sizes: [2, 2, 5_000] }
  const commands = model.streams.flatMap(({ name: stream }): ControlCommand[] => {
    const queue = `${stream}.g`
    const settings = random.chance(0.7) ? drawSettings(random, 0) : {}
    const consumers = Array.from({ length: random.oneOf(0, 1, 1, 2) }, () => {
      return { type: 'consume', queue, prefetch: random.oneOf(1, 3), visibilityTimeoutMs: 1000 } as const
    })
    return [
      { type: 'declareGroup', stream, queue, settings, match: random.maybe(0.3, drawMatch(random)) ?? [] },
      ...consumers,
      ...(random.chance(0.5)
        ? [{ type: 'receive', queue, max: 2, waitMs: 0, visibilityTimeoutMs: 1000 } as const]
        : []),
    ]
  })
  for (const command of commands) yield { kind: 'control', ...sender(), command }
  for (let left = model.machineVersion >= 6 ? 4 : 0; left > 0; left--) {
    const unread = drawUnread({ model, random })
    if (unread === undefined) break
    yield {
      kind: 'control',
      ...sender(),
      command: { type: 'removeMessages', queue: unread.queue, messages: unread.messages },
    }
  }
}

/** The newest session makes the queues with consumers keep results. */
function* firstResults(model: Model, random: Chooser): Iterable<TestFrame> {
  const { id, to, lastSequence } = model.sessions.at(-1)!
  const settings = { results: { ttlMs: random.oneOf(700, 60_000), max: random.oneOf(2, 50) } }
  const commands: ControlCommand[] = [
    { type: 'configureQueue', queue: 'a', settings },
    { type: 'overrideSettings', queues: random.oneOf('#', '*', 'b.c'), settings },
  ]
  for (const [i, command] of commands.entries()) {
    yield { kind: 'control', session: id, epoch: to!.epoch, seen: 0, sequence: lastSequence + 1 + i, command }
  }
}

/** The newest session fills a queue that only takes read, mostly with keys, and starts two takes. */
function* firstTakes(model: Model, random: Chooser): Iterable<TestFrame> {
  const session = model.sessions.at(-1)!
  const sender = () => ({ session: session.id, epoch: session.to!.epoch, seen: 0, sequence: session.lastSequence + 1 })
  const control = (command: ControlCommand): TestFrame => ({ kind: 'control', ...sender(), command })
  if (random.chance(0.5)) yield control({ type: 'reportPositions' })
  yield control({ type: 'declareQueue', queue: 'g' })
  yield control({ type: 'configureQueue', queue: 'g', settings: drawSettings(random, 0) })
  yield control({ type: 'bind', queue: 'g', pattern: random.oneOf('x.y', 'x.#') })
  const attributes = ['i', 'j', 'k', 'i', 'l', 'm'].map((dedupId) => {
    return { dedupId, dedupMs: 50, ...random.oneOf({ key: 'k' }, { key: 'k' }, { key: 'l' }, {}) }
  })
  yield { kind: 'publish', ...sender(), topics: attributes.map(() => '#g'), attributes }
  // Messages that share an id, in a transaction and after it.
  const topics = ['x.y', 'c', 'x.y'].map((key) => exchangeDestination({ exchange: 'x', keys: [key], headers: '{}' }))
  for (const more of random.chance(0.3) ? [{ acks: [] }, {}] : []) {
    const shared = topics.map(() => ({ dedupId: random.oneOf('i', 'i', 'j'), dedupMs: 50 }))
    yield { kind: 'publish', ...sender(), topics, attributes: shared, ...more }
  }
  for (const requestId of ['r', random.oneOf('r', 's')]) {
    const options = { max: random.oneOf(2, 3), waitMs: 400, visibilityTimeoutMs: random.oneOf(100, 1000) }
    yield control({ type: 'take', queue: 'g', ...options, batchesKeys: random.chance(0.7), requestId })
  }
}

/** The user of the newest session tries to have more queues, dedup ids, schedules and connections than it may. */
function* beyondQuotas(model: Model): Iterable<TestFrame> {
  const { id, to, user, lastSequence } = model.sessions.at(-1)!
  const sender = { session: id, epoch: to!.epoch, seen: 0 }
  const attributes = ['i', 'j'].map((dedupId) => ({ dedupId, dedupMs: 50 }))
  yield { kind: 'control', ...sender, sequence: lastSequence + 1, command: { type: 'declareQueue', queue: 'b.d' } }
  yield { kind: 'publish', ...sender, sequence: lastSequence + 2, topics: ['x.y', 'x.y'], attributes }
  for (const [i, schedule] of ['t', 'u.v'].entries()) {
    const command = { type: 'setSchedule', schedule, everyMs: 100, topic: 'x.y', message: MESSAGES[0]! } as const
    yield { kind: 'control', ...sender, sequence: lastSequence + 4 + i, command }
  }
  for (const node of ['n1', 'n2']) yield* newSession(model, node, user, [])
}

function subscription(queue: string, pattern: string): ControlCommand[] {
  return [
    { type: 'declareQueue', queue, exclusive: true },
    { type: 'bind', queue, pattern },
  ]
}

/** Opens a session, which gives the commands. */
function* newSession(
  model: Model,
  node: string,
  user: string | undefined,
  commands: readonly ControlCommand[],
): Iterable<TestFrame> {
  const client = {
    nonce: model.generatedId() + 100,
    connection: 1,
    name: 's',
    isLocal: node === 'n2',
    trusted: user === 'bob',
    ...LONG,
    ...(user && { user }),
  }
  yield { kind: 'node', command: { type: 'openSession', ...client, node, bootId: latestBoot(model, node) } }
  const { id, to }: ModelSession = model.sessions.at(-1)!
  for (const [i, command] of commands.entries()) {
    yield { kind: 'control', session: id, epoch: to!.epoch, seen: 0, sequence: i + 1, command }
  }
}

export function latestBoot(model: Model, node: string): number {
  return model.boots.find((each) => each.node === node)?.bootId ?? 3
}
