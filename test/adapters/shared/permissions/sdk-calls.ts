/** The calls of the SDK and of HTTP in the table of permissions. */
import { type Calls, listed, queue, type Run, type Setup, stream, target } from './scene.ts'

const HOUR_MS = 3_600_000
const store: Setup = async ({ sdk }, { object }) => {
  await sdk.store(object).declare({ maxKeys: 10, maxBytes: 1024 })
  await sdk.store(object).set('k', 1)
}
const responder: Setup = ({ sdk }, { topic }) => sdk.respond(topic, () => 1)
const group: Setup = ({ sdk }, { object }) => sdk.stream(object).group('g').declare()
const binding: Setup = ({ sdk }, { object, topic }) => sdk.queue(object).bind(topic)
const delayed: Setup = ({ sdk }, { object }) => sdk.queue(object).send('later', { delayMs: HOUR_MS })
const results: Setup = ({ sdk }, { object }) => sdk.queue(object).declare({ results: { ttlMs: HOUR_MS } })

/** Runs a call on the first message of the queue. The operator finds its id. */
function onMessage(method: 'get' | 'flowOf' | 'watch' | 'remove' | 'promote', state: 'ready' | 'delayed'): Run {
  return async ({ sdk }, { object }, root) => {
    const page = await root.sdk
      .queue(object)
      .list({ state })
      .catch(() => undefined)
    const called = sdk
      .queue(object)
      [method](page?.messages[0]?.id ?? (await root.sdk.publish('unbound', 1, { requireQueue: false })).id)
    await ('next' in called ? called.next() : called)
  }
}

const closed = async (opening: Promise<{ close(): Promise<unknown> }>) => (await opening).close()

export const sdkCalls: Calls = {
  publish: [[], ({ sdk }, { topic }) => sdk.publish(topic, 1, { requireQueue: false })],
  broadcast: [[], ({ sdk }, { topic }) => sdk.broadcast(topic, 1)],
  request: [[responder], ({ sdk }, { topic }) => sdk.request(topic, 1)],
  requestStream: [[responder], ({ sdk }, { topic }) => sdk.requestStream(topic, 1).next()],
  requestAll: [
    [responder],
    async ({ sdk }, { topic }) => {
      for (const result of await sdk.requestAll(topic, 1)) if (result.status === 'rejected') throw result.reason
    },
  ],
  responders: [[], ({ sdk }, { topic }) => sdk.responders(topic)],
  subscribe: [[], ({ sdk }, { topic }) => closed(sdk.subscribe(topic, () => {}))],
  listen: [[], ({ sdk }, { topic }) => closed(sdk.listen(topic, () => {}))],
  respond: [[], ({ sdk }, { topic }) => closed(sdk.respond(topic, () => 1))],
  'subscribe with a bound queue': [
    [queue, binding],
    ({ sdk }, { object, topic }) => closed(sdk.subscribe(topic, () => {}, { queue: object })),
  ],
  'queue.send': [[queue], ({ sdk }, { object }) => sdk.queue(object).send(1)],
  'schedule for a queue': [
    [queue],
    ({ sdk }, { object }) => sdk.schedule(object, { everyMs: HOUR_MS }, { queue: object, body: 1 }),
  ],
  timeline: [
    [queue, ({ sdk }, { object }) => sdk.queue(object).send(1, { key: object })],
    async ({ sdk }, { object }) => listed(await sdk.timeline(object), object),
  ],
  'queue.consume': [[queue], ({ sdk }, { object }) => closed(sdk.queue(object).consume(() => {}))],
  'queue.receive': [[queue], ({ sdk }, { object }) => sdk.queue(object).receive({ max: 1, waitMs: 0 })],
  ...Object.fromEntries(
    (
      [
        'peek',
        'list',
        'stats',
        'inFlight',
        'consumers',
        'deadLetterCounts',
        'purge',
        'pause',
        'resume',
        'delete',
      ] as const
    ).map((method): [string, Calls[string]] => [
      `queue.${method}`,
      [[queue], ({ sdk }, { object }) => sdk.queue(object)[method]()],
    ]),
  ),
  'queue.jobs': [[results], ({ sdk }, { object }) => sdk.queue(object).jobs()],
  'queue.watch': [[results, delayed], onMessage('watch', 'delayed')],
  'queue.flowOf': [[queue], onMessage('flowOf', 'ready')],
  'flow with a child in a target queue': [
    [queue, target],
    ({ sdk }, { object, target }) => sdk.flow({ queue: object, body: 1, children: [{ queue: target, body: 2 }] }),
  ],
  'queue.get': [[queue], onMessage('get', 'ready')],
  'queue.remove': [[queue], onMessage('remove', 'ready')],
  'queue.promote': [[queue, delayed], onMessage('promote', 'delayed')],
  'queue.declare': [[], ({ sdk }, { object }) => sdk.queue(object).declare()],
  'queue.declare with other settings': [
    [queue],
    ({ sdk }, { object }) => sdk.queue(object).declare({ ttlMs: HOUR_MS }),
  ],
  'queue.declare without a change': [
    [queue],
    ({ sdk }, { object }) => sdk.queue(object).declare({ durable: true, ttlMs: null }),
  ],
  'queue.declare with deadLetter': [
    [target],
    ({ sdk }, { object, target }) => sdk.queue(object).declare({ deadLetter: target }),
  ],
  'queue.bind': [[queue], ({ sdk }, { object, topic }) => sdk.queue(object).bind(topic)],
  'queue.unbind': [[queue, binding], ({ sdk }, { object, topic }) => sdk.queue(object).unbind(topic)],
  'queue.move': [[queue, target], ({ sdk }, { object, target }) => sdk.queue(object).move({ to: target })],
  'queue.redrive with a target': [
    [queue, target],
    ({ sdk }, { object, target }) => sdk.queue(object).redrive({ to: target }),
  ],
  'stream.append': [[stream], ({ sdk }, { object }) => sdk.stream(object).append(object, 1)],
  'stream.append under another topic': [[stream], ({ sdk }, { object, topic }) => sdk.stream(object).append(topic, 1)],
  'stream.read': [
    [stream],
    async ({ sdk }, { object }) => {
      for await (const _ of sdk.stream(object).read({ follow: false })) return
    },
  ],
  'stream.stats': [[stream], ({ sdk }, { object }) => sdk.stream(object).stats()],
  'stream.declare': [[], ({ sdk }, { object }) => sdk.stream(object).declare({ retention: 'forever' })],
  'stream.declare without a change': [
    [stream],
    ({ sdk }, { object }) => sdk.stream(object).declare({ retention: 'forever' }),
  ],
  'stream.setRetention': [[stream], ({ sdk }, { object }) => sdk.stream(object).setRetention({ count: 5 })],
  'stream.bind': [[stream], ({ sdk }, { object, topic }) => sdk.stream(object).bind(topic)],
  'stream.unbind': [[stream], ({ sdk }, { object, topic }) => sdk.stream(object).unbind(topic)],
  'stream.delete': [[stream], ({ sdk }, { object }) => sdk.stream(object).delete()],
  'group.declare': [[stream], ({ sdk }, { object }) => sdk.stream(object).group('g').declare()],
  'group.seek': [[stream, group], ({ sdk }, { object }) => sdk.stream(object).group('g').seek('new')],
  "group.declare that changes another user's group": [
    [stream, group],
    ({ sdk }, { object }) => sdk.stream(object).group('g').declare({ match: 'a' }),
  ],
  'store.get': [[store], ({ sdk }, { object }) => sdk.store(object).get('k')],
  'store.keys': [[store], ({ sdk }, { object }) => sdk.store(object).keys()],
  'store.set': [[store], ({ sdk }, { object }) => sdk.store(object).set('k', 2)],
  'store.delete': [[store], ({ sdk }, { object }) => sdk.store(object).delete('k')],
  'store.increment': [[store], ({ sdk }, { object }) => sdk.store(object).increment('k')],
  'store.declare': [[], ({ sdk }, { object }) => sdk.store(object).declare({ maxKeys: 10, maxBytes: 1024 })],
  'store.drop': [[store], ({ sdk }, { object }) => sdk.store(object).drop()],
  'admin.queues': [[queue], async ({ sdk }, { object }) => listed(await sdk.admin.queues().catch(() => []), object)],
  'admin.streams': [[stream], async ({ sdk }, { object }) => listed(await sdk.admin.streams().catch(() => []), object)],
  'admin.connections': [[], ({ sdk }) => sdk.admin.connections()],
  'admin.nodes': [[], ({ sdk }) => sdk.admin.nodes()],
  'admin.services': [[], ({ sdk }) => sdk.admin.services()],
  // No client has this session, so a permitted call gets as far as NotFound.
  'admin.closeConnection': [
    [],
    ({ sdk }) =>
      sdk.admin.closeConnection(2 ** 50).catch((error) => error.code === 'NotFound' || Promise.reject(error)),
  ],
  'admin.problems': [[], ({ sdk }) => sdk.admin.problems()],
  'admin.setQueues': [[queue], ({ sdk }, { object }) => sdk.admin.setQueues(object, { ttlMs: HOUR_MS })],
  'admin.protect': [[], ({ sdk }) => sdk.admin.protect('never-used')],
  'admin.protectedPatterns': [[], ({ sdk }) => sdk.admin.protectedPatterns()],
  'admin.useOf': [[], ({ sdk }) => sdk.admin.useOf('never-used')],
  'admin.recordBackup': [[], ({ sdk }) => sdk.admin.recordBackup()],
  'admin.users': [[], ({ sdk }) => sdk.admin.users()],
  'admin.setUser': [[], ({ sdk }, { object }) => sdk.admin.setUser(object, { rights: { observe: true } })],
}

async function answered(responding: Promise<Response>): Promise<void> {
  const response = await responding
  const text = await response.text()
  if (!response.ok) throw new Error(text)
}

export const httpCalls: Calls = {
  'POST /publish/TOPIC': [
    [],
    ({ http }, { topic }) => answered(http(`/publish/${topic}?requireQueue=false`, { method: 'POST', body: '1' })),
  ],
  "POST /publish/TOPIC with a stream's name": [
    [stream],
    ({ http }, { object }) => answered(http(`/publish/${object}?requireQueue=false`, { method: 'POST', body: '1' })),
  ],
  'POST /request/TOPIC': [
    [responder],
    ({ http }, { topic }) => answered(http(`/request/${topic}`, { method: 'POST', body: '1' })),
  ],
  'POST /send/QUEUE': [
    [queue],
    ({ http }, { object }) => answered(http(`/send/${object}`, { method: 'POST', body: '1' })),
  ],
  'GET /job/QUEUE/ID': [
    [results],
    async ({ http }, { object }, root) => {
      const { id } = await root.sdk.publish('unbound', 1, { requireQueue: false })
      await answered(http(`/job/${object}/${id}`))
    },
  ],
  'GET /status': [[], ({ http }) => answered(http('/status'))],
  'GET /metrics': [[], ({ http }) => answered(http('/metrics'))],
  'POST /cluster/upgrade': [[], ({ http }) => answered(http('/cluster/upgrade', { method: 'POST', body: '{}' }))],
}
