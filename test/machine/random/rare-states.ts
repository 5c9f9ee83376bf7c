/** Short sequences of entries that lead to the states which random operations rarely reach (directed.ts). */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { DedupMode, type MessageAttributes } from '../../../wire/message/attributes.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import { LINKS_STORE } from '../../../wire/model/links/link.ts'
import { markerOf } from '../../../wire/model/links/marker.ts'
import type { QueueSettings } from '../../../wire/model/queue-settings.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import type { Model } from '../model/model.ts'
import { isOpen, type ModelSession } from '../model/state.ts'
import type { DirectedEntry } from '../support/beside-model.ts'
import { joining } from '../support/consumer-group-scene.ts'
import type { TestFrame } from '../support/frames.ts'
import { latestBoot } from './opening.ts'
import { attributeValues, settingValues } from './settings.ts'

const LONG_MS = 60_000
const USER = 'cat'

/** Makes the next frame of a session. The model must have applied the one before. */
function senderOf(session: ModelSession) {
  const stamp = () => ({ session: session.id, epoch: session.to!.epoch, seen: 0, sequence: session.lastSequence + 1 })
  return {
    session,
    control: (command: ControlCommand): TestFrame => ({ kind: 'control', ...stamp(), command }),
    publish: (topics: string[], attributes: MessageAttributes = {}): TestFrame => {
      return { kind: 'publish', ...stamp(), topics, attributes }
    },
  }
}

type Sender = ReturnType<typeof senderOf>

/** Opens a session. It is on a node of its own, which random operations do not restart. */
export function* newSender(model: Model, user?: string): Generator<TestFrame, Sender> {
  const client = { nonce: model.generatedId() + 100, connection: 1, name: 's', leaseMs: 409, detachGraceMs: 0 }
  const boot = { node: 'n4', bootId: latestBoot(model, 'n4') }
  yield { kind: 'node', command: { type: 'openSession', ...client, ...boot, ...(user && { user }) } }
  return senderOf(model.sessions.at(-1)!)
}

/** An attached session without a user, which may do everything. Opens one if there is none. */
export function* senderIn(model: Model): Generator<TestFrame, Sender> {
  const session = model.sessions.find(({ to, user }) => to !== undefined && user === '')
  return session === undefined ? yield* newSender(model) : senderOf(session)
}

function entry(frames: (sender: Sender, model: Model) => Iterable<TestFrame>, elapsedMs = 1): DirectedEntry {
  return {
    elapsedMs,
    *frames(model) {
      yield* frames(yield* senderIn(model), model)
    },
  }
}

/** Creates a queue with two messages. */
function filled(queue: string, settings: QueueSettings): DirectedEntry {
  return entry(function* ({ control, publish }) {
    yield control({ type: 'configureQueue', queue, settings })
    yield publish([`#${queue}`, `#${queue}`])
  })
}

/** A new session consumes from the queue. */
function consumed(queue: string): DirectedEntry {
  return {
    elapsedMs: 1,
    *frames(model) {
      const { control } = yield* newSender(model)
      yield control({ type: 'consume', queue, prefetch: 1, visibilityTimeoutMs: LONG_MS })
    },
  }
}

/** One frame about a message of the queue that is in flight, if there is one. */
function inFlight(queue: string, frame: (session: ModelSession, consumer: number, delivery: number) => TestFrame) {
  return entry((_, model) => {
    const state = model.messages.filter(isOpen).find((each) => each.queue.name === queue)?.state
    return state?.consumer.session.to ? [frame(state.consumer.session, state.consumer.id, state.delivery)] : []
  })
}

/** A new session gets a message of the queue, and loses its connection. */
function crashed(queue: string): DirectedEntry[] {
  const crash = inFlight(queue, ({ id, to }) => ({
    kind: 'node',
    command: { type: 'detach', session: id, epoch: to!.epoch },
  }))
  return [consumed(queue), crash, entry(() => [])]
}

function failure(queue: string, ms = 0): DirectedEntry {
  return inFlight(queue, ({ id, to }, consumer, firstDelivery) => {
    const items = [{ consumer, firstDelivery, count: 1, outcome: SettleOutcome.failed, ms }]
    return { kind: 'settle', session: id, epoch: to!.epoch, tag: 0, seen: 0, items }
  })
}

function debounced(delayMs: number): DirectedEntry {
  const attributes = { dedupId: 'i', key: 'a', dedupMode: DedupMode.debounce, delayMs }
  return entry(({ publish }) => [publish(['#edits'], attributes)])
}

/** The user, who may use the names that begin with `own.`, gives a command. */
function byUser(command: ControlCommand): DirectedEntry {
  return entry(function* ({ control }, model) {
    yield control({ type: 'setUser', user: USER, rights: { queues: ['own.#'] } })
    const sender = yield* newSender(model, USER)
    yield sender.control(command)
  })
}

/** The messages of a new queue expire into the queue `expired`. */
function expired(queue: string): DirectedEntry[] {
  return [
    entry(({ control }) => [control({ type: 'declareQueue', queue: 'expired' })]),
    filled(queue, { ttlMs: 0, deadLetter: 'expired' }),
    entry(() => [], 5),
  ]
}

/** `reaches` matches the descriptions of cases in coverage.ts. Random settings may keep a scene from its goal. */
export const scenes: readonly { readonly reaches: RegExp; readonly entries: readonly DirectedEntry[] }[] = [
  {
    reaches: /customer/,
    entries: [
      entry(function* ({ control }, model) {
        yield control({ type: 'configureQueue', queue: 'orders', settings: { maxAttempts: 1 } })
        const rights = { write: ['orders', 'own.{{sub}}'] }
        yield control({ type: 'setUser', user: 'shop', rights, quotas: { diskBytes: 2000 } })
        for (const sub of ['c', 'y']) {
          const { publish } = yield* newSender(model, `shop sub=${sub}`)
          for (const number of [1, 2, 3]) yield publish(['#orders'], { key: `${sub}.${number}` })
        }
      }),
      consumed('orders'),
      failure('orders'),
    ],
  },
  {
    reaches: /toward a customer's share/,
    entries: [
      entry(function* ({ control, publish }, model) {
        const rights = { queues: ['own.{{sub}}'] }
        yield control({ type: 'setUser', user: 'pages', rights, quotas: { queuedMessages: 4 } })
        const pages = [yield* newSender(model, 'pages sub=c'), yield* newSender(model, 'pages sub=y')]
        yield pages[0]!.control({ type: 'declareQueue', queue: 'own.c' })
        yield pages[1]!.control({ type: 'declareQueue', queue: 'own.y' })
        yield control({ type: 'configureQueue', queue: 'own.c', settings: { maxLength: 1, overflow: 'drop-oldest' } })
        for (let round = 0; round < 2; round++) {
          yield publish(['#own.c', '#own.c'])
          yield pages[0]!.publish(['#own.c'])
        }
        for (const _ of [1, 2]) yield pages[1]!.publish(['#own.y'])
      }),
    ],
  },
  {
    reaches: /^a suspect/,
    entries: [filled('poison', {}), ...crashed('poison'), ...crashed('poison'), consumed('poison'), failure('poison')],
  },
  {
    reaches: /^a claimed delivery/,
    entries: [
      filled('blocking', {}),
      consumed('blocking'),
      inFlight('blocking', ({ id, to }, consumer, firstDelivery) => {
        const items = [{ consumer, firstDelivery, count: 1, outcome: SettleOutcome.claimed, ms: 0 }]
        return { kind: 'settle', session: id, epoch: to!.epoch, tag: 0, seen: 0, items }
      }),
      inFlight('blocking', ({ id, to }) => ({
        kind: 'node',
        command: { type: 'detach', session: id, epoch: to!.epoch, isSilent: true },
      })),
      entry(() => []),
    ],
  },
  {
    reaches: /^a superseded job/,
    entries: [
      entry(({ control }) => [
        control({ type: 'configureQueue', queue: 'edits', settings: { results: { ttlMs: LONG_MS } } }),
      ]),
      debounced(0),
      consumed('edits'),
      // The first job fails ahead of a ready successor. The second waits for its retry when its successor becomes due.
      debounced(0),
      failure('edits', LONG_MS),
      debounced(20),
      failure('edits', LONG_MS),
      entry(() => [], 30),
    ],
  },
  {
    reaches: /\bbursts\b|has reached its rate/,
    entries: [filled('slow', { rate: { count: 1, perMs: LONG_MS } }), consumed('slow')],
  },
  { reaches: /^one consumer gets all/, entries: [filled('single', { singleActive: true }), consumed('single')] },
  { reaches: /^the settings of a protocol/, entries: [filled('tagged', { protocol: settingValues.protocol.at(-1)! })] },
  {
    reaches: /^a user redrives/,
    entries: [...expired('own.queue'), byUser({ type: 'redrive', queue: 'expired', perSecond: 3 })],
  },
  {
    reaches: /^a stream counts for a user/,
    entries: [byUser({ type: 'declareStream', stream: 'own.stream', retention: {} })],
  },
  {
    reaches: /^a result with orphaned/,
    entries: [
      ...expired('deleted'),
      entry(function* ({ control }, model) {
        yield control({ type: 'deleteQueue', queue: 'deleted' })
        const letters = model.messages.filter(({ queue }) => queue.name === 'expired')
        const messages = letters.flatMap((each) => model.handleOf(each) ?? [])
        yield control({ type: 'redriveMessages', queue: 'expired', messages })
      }),
    ],
  },
  {
    reaches: /^a copy lacks the decision/,
    entries: [
      entry(function* ({ control, publish }) {
        yield control({ type: 'declareStream', stream: LINKS_STORE, retention: {}, latest: true, maxKeys: 9 })
        for (const stream of ['s', 'b.s']) {
          yield control({ type: 'declareStream', stream, retention: {}, bind: ['v'] })
          yield publish([storeDestination(LINKS_STORE)], { stream: LINKS_STORE, key: markerOf('eu', stream) })
        }
        for (const linkSource of attributeValues.linkSource)
          for (const stream of ['s', 'b.s']) yield publish(['v'], { stream, linkSource })
      }),
    ],
  },
  {
    reaches: /^a value of a store has expired/,
    entries: [
      entry(function* ({ control, publish }) {
        yield control({ type: 'declareStream', stream: 'cache', retention: {}, latest: true, maxKeys: 3 })
        yield publish([storeDestination('cache')], { stream: 'cache', key: 'k', ttlMs: 30 })
      }),
    ],
  },
  {
    reaches: /^a dead letter counts|^command removeMessages deadLetters/,
    entries: [
      entry(function* (operator, model) {
        const settings = { ttlMs: 5 }
        const quotas = { diskBytes: 5000 }
        yield operator.control({ type: 'setUser', user: 'gil', rights: { queues: ['gil'], write: ['#'] }, quotas })
        yield operator.control({ type: 'setUser', user: 'hal', rights: { queues: ['hal'] }, quotas })
        for (const queue of ['gil', 'nobody']) yield operator.control({ type: 'configureQueue', queue, settings })
        yield (yield* newSender(model, 'hal')).control({ type: 'configureQueue', queue: 'hal', settings })
        yield operator.publish(['#hal'])
        yield (yield* newSender(model, 'gil')).publish(['#gil', '#hal', '#hal', '#nobody'])
      }),
      entry(() => [], 10),
      entry(function* (_, model) {
        const { control } = yield* newSender(model, 'hal')
        for (const origin of ['gil', 'hal']) {
          const deadLetters = { origin, max: 1 }
          yield control({ type: 'removeMessages', queue: 'meshmq.dead-letters', messages: [], deadLetters })
        }
      }),
    ],
  },
  {
    reaches: /^a rejection by the quota for (bytes on disk|bindings of streams|committed|members)/,
    entries: [
      entry(function* (operator, model) {
        const quotas = { diskBytes: 200, streamBindings: 1, committedOffsets: 0, groupMembers: 0 }
        const rights = { queues: ['#'], publish: ['#'], subscribe: ['#'] }
        yield operator.control({ type: 'setUser', user: 'dan', rights, quotas })
        const { control, publish } = yield* newSender(model, 'dan')
        yield control({ type: 'declareStream', stream: 'paid', retention: {}, bind: ['paid'] })
        yield control({ type: 'bindStream', stream: 'paid', pattern: 'x.y' })
        yield publish(['paid', 'x.y', 'paid', 'paid', 'paid'])
        const offsets = [{ stream: 'paid', partition: 0, offset: 0, metadata: '' }]
        yield control({ type: 'commitOffsets', group: 'paid', member: '', generation: -1, offsets })
        yield control(joining('m', { group: 'paid', isNew: true }))
      }),
    ],
  },
  {
    reaches: /^a rejection by the quota for (exchanges|bindings of queues|consumers$|responders|delayed|messages)/,
    entries: [
      entry(function* (operator, model) {
        const quotas = { exchanges: 1, bindings: 1, consumers: 1, responders: 1, delayedMessages: 1, queuedMessages: 1 }
        const rights = { queues: ['#'], publish: ['#'], subscribe: ['#'], respond: ['#'] }
        yield operator.control({ type: 'setUser', user: 'eve', rights, quotas })
        const { control, publish } = yield* newSender(model, 'eve')
        yield control({ type: 'declareQueue', queue: 'few' })
        yield control({ type: 'declareStream', stream: 'later', retention: {}, bind: ['later'] })
        for (const name of ['one', 'two']) {
          yield control({ type: 'declareExchange', exchange: name, kind: 'direct' })
          yield control({ type: 'bindExchange', exchange: 'one', queue: 'few', key: name })
          yield control({ type: 'consume', queue: 'few', prefetch: 1, visibilityTimeoutMs: 100 })
          yield control({ type: 'listen', pattern: name })
          yield publish(['#few'])
        }
        yield operator.control({ type: 'setUser', user: 'eve', quotas: { queuedMessages: null } })
        for (const _ of [1, 2]) yield { ...publish(['later']), attributes: { delayMs: 50 } }
      }),
    ],
  },
  {
    reaches: /^a rejection by the quota for (bytes of schedules|bytes of SQS|running moves)/,
    entries: [
      entry(function* (operator, model) {
        const quotas = { scheduleBytes: 4, attributeBytes: 300, redrives: 1 }
        yield operator.control({ type: 'setUser', user: 'fay', rights: { queues: ['#'] }, quotas })
        const { control } = yield* newSender(model, 'fay')
        for (const queue of ['from', 'to']) yield control({ type: 'declareQueue', queue })
        for (const queue of ['from', 'to']) {
          yield control({ type: 'configureQueue', queue, settings: { protocol: settingValues.protocol.at(-1)! } })
          yield control({ type: 'setSchedule', schedule: queue, everyMs: 100, queue, message: 'AAEC' })
          yield control({ type: 'move', queue: 'from', to: 'to' })
        }
      }),
    ],
  },
  {
    reaches: /^a rejection by the quota for .* per identity/,
    entries: [
      entry(function* (operator, model) {
        const quotas = { connectionsPerIdentity: 1, privateQueuesPerIdentity: 1 }
        yield operator.control({ type: 'setUser', user: 'ida', rights: { queues: ['#'] }, quotas })
        const { control } = yield* newSender(model, 'ida')
        for (const queue of ['own', 'more']) yield control({ type: 'declareQueue', queue, exclusive: true })
        yield* newSender(model, 'ida')
      }),
    ],
  },
  {
    reaches: /^a message waits for its delayed exchange/,
    entries: [
      entry(function* ({ control, publish }) {
        yield control({ type: 'declareExchange', exchange: 'late', kind: 'direct', delayed: true })
        const destinations = ['bound', 'unbound'].map((key) => exchangeDestination({ exchange: 'late', keys: [key] }))
        for (const delayMs of [3, 700]) yield publish(destinations, { delayMs, priority: 7, ttlMs: 90 })
        for (const queue of ['a', 'd']) yield control({ type: 'bindExchange', exchange: 'late', queue, key: 'bound' })
      }),
    ],
  },
  {
    reaches: /^a schedule has lost its owner/,
    entries: [
      entry(function* ({ control }) {
        yield control({ type: 'setUser', user: 'gil', rights: { publish: ['#'] } })
        yield control({ type: 'setSchedule', schedule: 's', everyMs: 100, topic: 'x.y', message: 'AAEC', owner: 'gil' })
        yield control({ type: 'removeUser', user: 'gil' })
      }),
    ],
  },
  {
    reaches: /^a group is full/,
    entries: [
      entry(function* ({ control, publish }) {
        yield control({ type: 'declareStream', stream: 'events', retention: {}, bind: ['event'] })
        const settings = { maxLength: 1, overflow: 'reject' } as const
        yield control({ type: 'declareGroup', stream: 'events', queue: 'events.g', settings })
        yield publish(['event', 'event'])
      }),
      ...crashed('events.g'),
    ],
  },
]
