/** The features of the SDK. */
import { equal, ok } from 'node:assert/strict'
import { setMaxListeners } from 'node:events'
import type { Client, PublishOptions, Queue, QueueOptions, StreamOptions } from '../../client/index.ts'
import { loadSdk } from '../clients/meshmq.ts'
import { inGroups } from '../in-groups.ts'
import { startPeer } from '../protocols/servers.ts'
import {
  BODY,
  beside,
  type Feature,
  fill,
  forEach,
  HOUR_MS,
  type Interface,
  listOf,
  rowsWith,
  scattered,
  TEXT,
  textOf,
} from './feature.ts'
import { natsFeatures } from './nats.ts'
import { calls, type Scope } from './scope.ts'

/** Gives a row a client, and functions that make what the cleanup removes again. */
export async function openSdk({ server, address, name, defer }: Scope) {
  const { connect } = await loadSdk(server.build)
  const open = async (): Promise<Client> => {
    const client = await connect({ servers: `ws://${address}`, logger: false })
    defer(() => client.close())
    return client
  }
  const client = await open()
  return {
    client,
    open,
    /** A queue that is bound to the topic of the row's name. */
    async newQueue(settings: QueueOptions = {}, suffix = ''): Promise<Queue<string>> {
      const queue = client.queue<string>(`${name}-queue${suffix}`)
      await queue.declare(settings)
      defer(() => queue.delete())
      await queue.bind(name)
      return queue
    },
    async newStream(settings: Partial<StreamOptions> = {}, suffix = '') {
      const stream = client.stream<string>(`${name}-stream${suffix}`)
      await stream.declare({ retention: 'forever', ...settings })
      defer(() => stream.delete())
      return stream
    },
    /** A store with the keys 0, 1 and so on. */
    async newStore(keys: number, value = TEXT) {
      const store = client.store<string>(name)
      await store.declare({ maxKeys: 200_000, maxBytes: 2 ** 29 })
      defer(() => store.drop())
      await fill(keys, (i) => store.set(`${i}`, value))
      return store
    },
    /** Ends the readers of a row. It must be made after what they read. */
    newSignal(): AbortSignal {
      const controller = new AbortController()
      defer(() => controller.abort())
      setMaxListeners(0, controller.signal)
      return controller.signal
    },
  }
}

const on = rowsWith(openSdk)
const RESULTS = { results: { ttlMs: HOUR_MS } }
const DELAYED = beside(500, 50_000, 'delayed messages')
const KEYS = beside(1_000, 100_000, 'keys')

function addDelayed(queue: Queue<string>, count: number, optionsOf?: (i: number) => PublishOptions) {
  return fill(count, async (i) => (await queue.send(TEXT, { ...optionsOf?.(-1 - i), delayMs: HOUR_MS + i })).id)
}

/** A row that sends and consumes messages with these options. */
function sendWith(what: string, optionsOf: (i: number) => PublishOptions): Feature {
  return [
    `send with ${what}, and consume`,
    DELAYED,
    on(async ({ newQueue, size, arrived, delivered }) => {
      const queue = await newQueue()
      await addDelayed(queue, size, optionsOf)
      await queue.consume(({ body }) => arrived(body, TEXT))
      return delivered(100, (i) => queue.send(TEXT, optionsOf(i)))
    }),
  ]
}

/** A row that makes one call at a time about the delayed messages of a queue. */
function inspect(name: string, call: (queue: Queue<string>, id: string, size: number) => Promise<void>): Feature {
  return [
    name,
    DELAYED,
    on(async ({ newQueue, size }) => {
      const queue = await newQueue()
      const ids = await addDelayed(queue, size)
      return calls(1, (i) => call(queue, ids[scattered(i, size)]!, size))
    }),
  ]
}

/** One client sends a job now and then, while another fills the same queue. */
function quietStatus(state: 'waiting' | 'completed', isRestarted = false): Feature {
  const name = `queue.status of a quiet client's ${state} job${isRestarted ? ' after a restart' : ''}`
  return [
    name,
    beside(2_000, 200_000, 'jobs'),
    on(async ({ newQueue, open, server, size }) => {
      const queue = await newQueue(RESULTS)
      const busy = (await open()).queue<string>(queue.name)
      const ids = await inGroups(10, () => addDelayed(busy, size / 10).then(async () => (await queue.send(TEXT)).id), 1)
      if (state === 'completed') await Promise.all([queue.consume(() => TEXT), ...ids.map((id) => queue.result(id))])
      if (isRestarted) await server.restart!()
      return calls(1, async (i) => equal((await queue.status(ids[i % 10]!)).state, state))
    }),
  ]
}

function setBesideWatchers(what: string, filterOf: (i: number) => string | { prefix: string }): Feature {
  return [
    'store.set',
    beside(5, 500, `watchers of ${what}`),
    on(async ({ newStore, newSignal, size, background, arrived, delivered }) => {
      const [store, signal] = [await newStore(0), newSignal()]
      const write = (i: number) => store.set(`${i % size}.key`, TEXT)
      for (let i = 0; i < size; i++)
        background(async () => {
          for await (const { key } of store.watch(filterOf(i), { signal })) arrived(key, `${i}.key`)
        })
      await delivered(size, write)()
      return delivered(1, write)
    }),
  ]
}

const queues: Feature[] = [
  [
    'publish',
    BODY,
    on(async ({ newQueue, client, name, size }) => {
      const body = textOf(size)
      await newQueue()
      return calls(100, async () => ok((await client.publish(name, body, { requireQueue: true })).id))
    }),
  ],
  [
    'publish and consume',
    BODY,
    on(async ({ newQueue, client, name, size, arrived, delivered }) => {
      const text = textOf(size)
      await (await newQueue()).consume(({ body }) => arrived(body, text))
      return delivered(100, () => client.publish(name, text))
    }),
  ],
  [
    'publish with fan-out, and consume',
    forEach(2, 200, 'queues'),
    on(async ({ newQueue, client, name, size, arrived, delivered }) => {
      await fill(size, async (i) => (await newQueue({}, `${i}`)).consume(({ body }) => arrived(body, TEXT)))
      return delivered(20, () => client.publish(name, TEXT), size)
    }),
  ],
  [
    'publish to a new topic, and consume',
    beside(10, 10_000, 'patterns'),
    on(async ({ newQueue, client, name, size, arrived, delivered }) => {
      const queue = await newQueue()
      await fill(size, (i) => queue.bind(`${name}.${i}.*`))
      await queue.consume(({ body }) => arrived(body, TEXT))
      return delivered(100, (i) => client.publish(`${name}.${i % size}.${i}`, TEXT))
    }),
  ],
  sendWith('a key', (i) => ({ key: `${i}` })),
  sendWith('a priority and a TTL', (i) => ({ priority: Math.abs(i) % 10, ttlMs: 2 * HOUR_MS })),
  sendWith('a delay', () => ({ delayMs: 1 })),
  sendWith('a dedupId', (i) => ({ dedupId: `${i}`, dedupUntil: 'ended' })),
  [
    'sendBatch and a batch handler',
    forEach(10, 1_000, 'messages'),
    on(async ({ newQueue, size, arrived, delivered }) => {
      const [queue, batch] = [await newQueue(), listOf(size, () => ({ body: TEXT }))]
      await queue.consume(
        (messages) => {
          for (const { body } of messages) arrived(body, TEXT)
        },
        { batch: { max: size, waitMs: 10 } },
      )
      return delivered(1, () => queue.sendBatch(batch), size)
    }),
  ],
  [
    'a transaction of sends, receive and ack',
    forEach(2, 200, 'messages'),
    on(async ({ newQueue, client, size }) => {
      const queue = await newQueue()
      return calls(1, async () => {
        await client.transaction((transaction) => void listOf(size, () => transaction.send(queue, TEXT)))
        equal((await Promise.all((await queue.receive({ max: size })).map((message) => message.ack()))).length, size)
      })
    }),
  ],
  [
    'a failure and a retry',
    DELAYED,
    on(async ({ newQueue, size, arrived, delivered }) => {
      const queue = await newQueue({ retry: { initialMs: 1 } })
      await addDelayed(queue, size)
      await queue.consume(({ attempt }) => (attempt === 1 ? Promise.reject(new Error('not yet')) : arrived(attempt, 2)))
      return delivered(100, () => queue.send(TEXT))
    }),
  ],
  [
    'reject and redrive',
    forEach(10, 1_000, 'dead letters'),
    on(async ({ newQueue, client, size }) => {
      const queue = await newQueue()
      await fill(size, () => queue.send(TEXT))
      return calls(1, async () => {
        await Promise.all((await queue.receive({ max: size })).map((message) => message.reject()))
        equal(await client.queue('meshmq.dead-letters').redrive({ origin: queue.name }), size)
      })
    }),
  ],
  inspect('queue.get', async (queue, id) => equal((await queue.get(id))?.id, id)),
  inspect('queue.list of a page', async (queue) =>
    equal((await queue.list({ state: 'delayed', max: 10 })).messages.length, 10),
  ),
  inspect('queue.stats', async (queue, _, size) => equal((await queue.stats()).delayed, size)),
  inspect('send and queue.remove', async (queue) =>
    ok(await queue.remove((await queue.send(TEXT, { delayMs: HOUR_MS })).id)),
  ),
  [
    'declare, bind and delete',
    beside(20, 2_000, 'queues'),
    on(async ({ newQueue, client, name, size }) => {
      await fill(size, (i) => newQueue({}, `${i}`))
      return calls(10, async (i) => {
        const queue = client.queue(`${name}.${i}`)
        await queue.declare()
        await queue.bind(queue.name)
        equal((await queue.stats()).ready, 0)
        await queue.delete()
      })
    }),
  ],
  [
    'connect and close',
    beside(2, 200, 'clients'),
    on(async ({ open, size }) => {
      await inGroups(size, open)
      return calls(1, async () => {
        const client = await open()
        equal((await client.responders()).length, 0)
        await client.close()
      })
    }),
  ],
]

const jobs: Feature[] = [
  [
    'send and queue.result',
    forEach(1, 32, 'KiB'),
    on(async ({ newQueue, size }) => {
      const [queue, text] = [await newQueue({ results: { ttlMs: 5_000 } }), textOf(size)]
      await queue.consume(({ body }) => body)
      return calls(20, async () => equal(await queue.result((await queue.send(text)).id), text))
    }),
  ],
  [
    'progress and queue.watch',
    beside(5, 500, 'watchers of other jobs'),
    on(async ({ newQueue, newSignal, size, background }) => {
      const [queue, signal] = [await newQueue(RESULTS), newSignal()]
      const watch = async (id: string) => {
        for await (const { state } of queue.watch(id, { signal })) if (state === 'completed') return true
        return false
      }
      for (const id of await addDelayed(queue, size)) background(() => watch(id))
      await queue.consume((message) => message.progress(50))
      return calls(10, async () => ok(await watch((await queue.send(TEXT)).id)))
    }),
  ],
  [
    'a flow',
    forEach(10, 1_000, 'children'),
    on(async ({ newQueue, client, size }) => {
      const queue = await newQueue(RESULTS)
      await queue.consume(async (message) => (message.body === TEXT ? 1 : (await message.childResults()).length))
      const flow = {
        queue: queue.name,
        body: 'parent',
        children: listOf(size, () => ({ queue: queue.name, body: TEXT })),
      }
      return calls(1, async () => equal(await queue.result((await client.flow(flow)).id), size))
    }),
  ],
  [
    'schedule and runSchedule',
    beside(20, 2_000, 'schedules'),
    on(async ({ newQueue, client, name, size, defer, arrived, delivered }) => {
      const queue = await newQueue()
      const schedule = (i: number) =>
        client.schedule(
          `${name}.${i % size}`,
          { cron: '0 3 29 2 *', timeZone: 'Europe/Berlin' },
          { queue: queue.name, body: TEXT },
        )
      await fill(size, schedule)
      defer(() => fill(size, (i) => client.unschedule(`${name}.${i}`)))
      await queue.consume(({ body }) => arrived(body, TEXT))
      return delivered(10, (i) => schedule(i).then(() => client.runSchedule(`${name}.${i % size}`)))
    }),
  ],
  [
    'timeline',
    beside(1_000, 100_000, 'messages'),
    on(async ({ newQueue, client, name, size }) => {
      const queue = await newQueue()
      await fill(size, (i) => queue.send(TEXT, { correlationId: `${name}-${i}` }))
      return calls(1, async (i) => equal((await client.timeline(`${name}-${scattered(i, size)}`)).messages.length, 1))
    }),
  ],
  quietStatus('waiting'),
  quietStatus('completed'),
]

const services: Feature[] = [
  [
    'request',
    BODY,
    on(async ({ client, open, name, size }) => {
      const text = textOf(size)
      await (await open()).respond(name, ({ body }) => body)
      return calls(20, async () => equal((await client.request(name, text)).body, text))
    }),
  ],
  [
    'request to one of many services',
    beside(10, 1_000, 'patterns'),
    on(async ({ client, open, name, size }) => {
      const service = await open()
      await fill(size, (i) => service.respond(`${name}.${i}.*`, () => i))
      return calls(20, async (i) => equal((await client.request(`${name}.${i % size}.${i}`, TEXT)).body, i % size))
    }),
  ],
  [
    'requestStream',
    forEach(100, 10_000, 'chunks'),
    on(async ({ client, open, name, size, arrived, delivered }) => {
      await (await open()).respond(name, async function* () {
        yield* listOf(size, () => TEXT)
      })
      return delivered(
        1,
        async () => {
          for await (const { body } of client.requestStream(name, TEXT)) arrived(body, TEXT)
        },
        size,
      )
    }),
  ],
  [
    'requestAll',
    forEach(2, 100, 'responders'),
    on(async ({ client, open, name, size }) => {
      await inGroups(size, async () => (await open()).respond(name, () => TEXT))
      return calls(1, async () =>
        equal((await client.requestAll(name, TEXT)).filter(({ status }) => status === 'fulfilled').length, size),
      )
    }),
  ],
  [
    'broadcast',
    forEach(2, 200, 'listeners'),
    on(async ({ client, open, name, size, arrived, delivered }) => {
      await inGroups(size, async () => (await open()).listen(name, ({ body }) => arrived(body, TEXT)))
      return delivered(20, () => client.broadcast(name, TEXT), size)
    }),
  ],
]

const streams: Feature[] = [
  [
    'stream.append',
    BODY,
    on(async ({ newStream, size }) => {
      const [stream, text] = [await newStream(), textOf(size)]
      return calls(100, async (i) => equal((await stream.append('event', text)).offset, i))
    }),
  ],
  [
    'stream.read',
    forEach(500, 50_000, 'messages'),
    on(async ({ newStream, size, arrived, delivered }) => {
      const stream = await newStream()
      await fill(size, () => stream.append('event', TEXT))
      return delivered(
        1,
        async () => {
          for await (const { body } of stream.read({ from: 'first', follow: false })) arrived(body, TEXT)
        },
        size,
      )
    }),
  ],
  [
    'stream.read of one message at an offset',
    beside(1_000, 100_000, 'messages'),
    on(async ({ newStream, size }) => {
      const stream = await newStream()
      await fill(size, () => stream.append('event', TEXT))
      return calls(1, async (i) => {
        for await (const { offset } of stream.read({ from: { offset: scattered(i, size) } }))
          return equal(offset, scattered(i, size))
      })
    }),
  ],
  [
    'stream.read of one key',
    KEYS,
    on(async ({ newStream, size }) => {
      const stream = await newStream({ keys: true, maxKeys: size })
      await fill(size, (i) => stream.append('event', TEXT, { key: `${i}` }))
      return calls(1, async (i) => {
        const messages = stream.read({ key: `${scattered(i, size)}`, from: 'first', follow: false })
        equal((await Array.fromAsync(messages)).length, 1)
      })
    }),
  ],
  [
    'stream.append to live readers',
    forEach(2, 200, 'readers'),
    on(async ({ newStream, newSignal, size, background, arrived, delivered }) => {
      const [stream, signal] = [await newStream(), newSignal()]
      for (let i = 0; i < size; i++)
        background(async () => {
          for await (const { body } of stream.read({ from: 'first', signal })) arrived(body, TEXT)
        })
      return delivered(1, () => stream.append('event', TEXT), size)
    }),
  ],
  [
    'stream.append and a group',
    beside(1, 64, 'partitions'),
    on(async ({ newStream, size, arrived, delivered }) => {
      const stream = await newStream({ partitions: size })
      await stream.group('group').declare({ start: 'first' })
      await stream.group('group').consume(({ body }) => arrived(body, TEXT))
      return delivered(500, (i) => stream.append('event', TEXT, { key: `${i}` }))
    }),
  ],
  [
    'stream.append through a link',
    BODY,
    on(async ({ newStream, newSignal, client, server, name, size, background, arrived, delivered }) => {
      const [source, target, signal, text] = [
        await newStream(),
        await newStream({}, '-copy'),
        newSignal(),
        textOf(size),
      ]
      const { runLink } = await loadSdk(server.build)
      background(() => runLink({ name, from: client, stream: source.name, to: client, into: target.name, signal }))
      background(async () => {
        for await (const { body } of target.read({ from: 'first', signal })) arrived(body, text)
      })
      return delivered(100, () => source.append('event', text))
    }),
  ],
]

const stores: Feature[] = [
  [
    'store.get',
    KEYS,
    on(async ({ newStore, size }) => {
      // The larger store must not fit into the node's cache of log entries.
      const text = textOf(1)
      const store = await newStore(size, text)
      return calls(100, async (i) => equal((await store.get(`${scattered(i, size)}`))?.value, text))
    }),
  ],
  [
    'store.set of any key',
    KEYS,
    on(async ({ newStore, size }) => {
      const store = await newStore(size)
      return calls(100, async (i) => ok((await store.set(`${scattered(i, size)}`, TEXT)).revision >= size))
    }),
  ],
  [
    'store.increment',
    KEYS,
    on(async ({ newStore, size }) => {
      const store = await newStore(size)
      return calls(1, async (i) => equal(await store.increment('counter'), i + 1))
    }),
  ],
  [
    'store.keys with a prefix',
    KEYS,
    on(async ({ newStore, size }) => {
      const store = await newStore(size)
      await fill(10, (i) => store.set(`user.${i}`, TEXT))
      return calls(1, async () => equal((await store.keys('user.')).length, 10))
    }),
  ],
  setBesideWatchers('other keys', (i) => `${i}.key`),
  setBesideWatchers('other prefixes', (i) => ({ prefix: `${i}.` })),
]

export const sdk: Interface = {
  name: 'SDK',
  kind: 'jobs',
  // The restarts come last, since they leave cold code and may move the leader.
  features: [
    ...queues,
    ...jobs,
    ...services,
    ...streams,
    ...stores,
    quietStatus('waiting', true),
    quietStatus('completed', true),
  ],
  peer: { name: 'nats', start: startPeer, prepareOf: ([name]) => natsFeatures[name] },
}
