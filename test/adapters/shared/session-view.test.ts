/** Each member of a session's view, for users with and without the permission that it needs. */
import { rmSync } from 'node:fs'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, connect } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { adapters } from '../../../node/adapters/list.ts'
import type { Adapter, AdapterHost } from '../../../node/adapters/shared/adapter.ts'
import type { ReplicaBinding, SessionView, ViewMember } from '../../../node/adapters/shared/session-view.ts'
import { Node } from '../../../node/server.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'
import type { StreamCursor } from '../../../wire/model/stream.ts'
import { eventually } from '../../support/eventually.ts'
import { realDiskFolder } from '../../support/place.ts'

const listen = '127.0.0.1:0'
const protocol = { name: 'test', values: { a: '1' } }
const everything = ['#']
const users = {
  queues: { rights: { queues: ['shop.#'] } },
  read: { rights: { read: ['shop.#'] } },
  write: { rights: { write: ['shop.#'] } },
  configure: { rights: { configure: ['shop.#'] } },
  publish: { rights: { publish: ['shop.#'] } },
  elsewhere: { rights: { queues: ['other.#'], publish: ['other.#'] } },
  denied: { rights: { queues: everything, publish: everything }, denied: { queues: ['shop.#'], publish: ['shop.#'] } },
  operator: { rights: { subscribe: everything, respond: everything, observe: true, manage: true } },
}
type UserName = keyof typeof users
const tokenOf = (user: string) => `the-token-of-${user}-0123456789`

const dataDir = realDiskFolder()
const clients: Client[] = []
const views = new Map<string, SessionView>()
let node: Node
let host: AdapterHost
let root: Client
let writer: Redis
let binding: ReplicaBinding
let streamId: number
let cursor: StreamCursor

async function logIn(token: string) {
  const client = await connect({ servers: node.url, token, logger: false })
  clients.push(client)
  const raw = RawClient.of(client)
  return { client, raw, view: host.viewOf(raw.session) }
}

async function addUser(name: string, permissions: object) {
  await root.admin.setUser(name, { ...permissions, tokens: { main: tokenOf(name) } })
  return await logIn(tokenOf(name))
}

beforeAll(async () => {
  const redis: Adapter = {
    ...adapters.redis,
    load: async () => {
      const { createHandler } = await adapters.redis.load()
      return {
        createHandler(given) {
          host = given
          return createHandler(given)
        },
      }
    },
  }
  const options = { id: 'n1', listen, dataDir, cluster: { n1: `ws://${listen}` }, tokens: ['master'] }
  node = await Node.start({ ...options, logger: false, redis: { listen } }, { adapters: { ...adapters, redis } })
  await node.ready()
  const { client, raw, view } = await logIn('master')
  root = client
  await root.queue('shop.list').declare()
  await root.queue('shop.list').send('x')
  await root.queue('shop.failed').declare()
  await raw.command({ type: 'configureQueue', queue: 'shop.jobs', settings: { deadLetter: 'shop.failed', protocol } })
  await root.queue('hidden.jobs').declare({ deadLetter: 'shop.failed' })
  const settings = { kind: 'direct', durable: true, autoDelete: false, internal: false } as const
  await raw.command({ type: 'declareExchange', exchange: 'shop.topic', protocol, ...settings })
  await raw.command({ type: 'bindExchange', exchange: 'shop.topic', queue: 'shop.jobs', key: 'k' })
  await root.stream('shop.wide').declare({ retention: 'forever', partitions: 2 })
  await root.stream('shop.events').declare({ retention: 'forever', segmentBytes: limits.segmentBytesMin })
  await Promise.all(Array.from({ length: 200 }, () => root.stream('shop.events').append('t', 'x'.repeat(1000))))
  const offsets = [{ stream: 'shop.events', partition: 0, offset: 1, metadata: '' }]
  await raw.command({ type: 'commitOffsets', group: 'shop.group', member: '', generation: -1, offsets })
  await raw.command({ type: 'initProducer', name: 'shop.sink', timeoutMs: 1000 })
  const batch = new PublishFrameBuilder({
    partition: 0,
    timestampMs: 0,
    producer: { id: 1, epoch: 0, sequence: 0, isTransactional: false },
  })
  await root.stream('shop.produced').declare({ retention: 'forever' })
  batch.add('shop.produced', Uint8Array.of(0, 1))
  await raw.sendBatch(batch, 60_000)
  writer = new Redis({ host: '127.0.0.1', port: node.adapterPorts.redis!, password: 'master' })
  await writer.xgroup('CREATE', 'shop.events', 'readers', '0')
  binding = view.bindingsFrom('shop.topic')![0]!
  streamId = view.streamMetadata('shop.events')!.id
  cursor = { identity: (await view.streamInfo('shop.events')).identity, offsets: [0], waitMs: 0 }
  await eventually(() => probes.needsOf(view))
  for (const [name, permissions] of Object.entries(users)) views.set(name, (await addUser(name, permissions)).view)
})

afterAll(async () => {
  writer.disconnect()
  await Promise.all(clients.map((client) => client.close()))
  await node.stop()
  rmSync(dataDir, { recursive: true, force: true })
})

const isRead = (reading: Promise<unknown>) =>
  reading.then(
    () => true,
    (error) => (error.code === 'Forbidden' ? false : Promise.reject(error)),
  )

/** For each member, whether a view shows the objects whose names begin with `shop`. */
const probes: Record<ViewMember, (view: SessionView) => boolean | Promise<boolean>> = {
  queueInfo: (view) => view.queueInfo('shop.jobs') !== undefined,
  queueStats: (view) => view.queueStats('shop.jobs') !== undefined,
  isEmpty: (view) => view.isEmpty('shop.jobs') !== undefined,
  needsRenewal: (view) => view.needsRenewal('shop.jobs') !== undefined,
  sharedQueueNames: async (view) => (await view.sharedQueueNames('')).includes('shop.jobs'),
  keepsDeadLetters: (view) => view.keepsDeadLetters('shop.failed') === true,
  deadLetterSources: async (view) => (await view.deadLetterSources('shop.failed')).length > 0,
  exchangeNames: (view) => view.exchangeNames().includes('shop.topic'),
  exchangeProtocol: (view) => view.exchangeProtocol('shop.topic') !== undefined,
  bindingsFrom: (view) => view.bindingsFrom('shop.topic') !== undefined,
  targetProtocol: (view) => view.targetProtocol(binding) !== undefined,
  streamMetadata: (view) => view.streamMetadata('shop.events') !== undefined,
  allStreamMetadata: (view) => view.allStreamMetadata().some(({ name }) => name === 'shop.events'),
  streamCounts: (view) => view.streamCounts('shop.events') !== undefined,
  countedStream: async (view) => (await view.countedStream('shop.events')) !== undefined,
  streamInfo: (view) => isRead(view.streamInfo('shop.events')),
  partition: (view) => view.partition('shop.events', 0) !== undefined,
  readablePartition: (view) => view.readablePartition('shop.events', 0) !== undefined,
  async watchStream(view) {
    let hasChanged = false
    const unwatch = view.watchStream('shop.events', () => {
      hasChanged = true
    })
    await root.stream('shop.events').append('t', 'x')
    unwatch()
    return hasChanged
  },
  readStream: (view) => isRead(view.readStream('shop.events', cursor)),
  readPartition: (view) =>
    isRead(
      view.readPartition({
        stream: 'shop.events',
        streamId,
        partition: 0,
        offset: 0,
        end: 1,
        bytesMax: 1,
        withAborted: false,
      }),
    ),
  latestTimestamp: (view) => isRead(view.latestTimestamp('shop.events', 0)),
  findTimestamp: (view) => isRead(view.findTimestamp('shop.events', 0, 0)),
  consumerGroup: (view) => view.consumerGroup('shop.group') !== undefined,
  consumerGroups: (view) => view.consumerGroups().length > 0,
  isCommitting: (view) => view.isCommitting('shop.group', 'shop.events', 0) !== undefined,
  hasWritten: (view) => view.hasWritten('shop.produced', 0, 1) === true,
  partitionProducers: async (view) => (await view.partitionProducers(() => true)).length > 0,
  transactions: async (view) => (await view.transactions(() => true)).length > 0,
  transaction: (view) => view.transaction('shop.sink') !== undefined,
  describeKey: (view) => view.describeKey('shop.events') !== undefined,
  scanKeys: (view) => view.scanKeys(0, 0, 1000, true).names.includes('shop.events'),
  whyUnusable: (view) => view.whyUnusable('shop.wide') !== undefined,
  isForeignKey: (view) => view.isForeignKey('shop.events') !== undefined,
  poppable: (view) => view.poppable('shop.jobs') !== undefined,
  nextPopped: (view) => view.nextPopped('shop.list', 'left') !== undefined,
  feedsOthers: (view) => view.feedsOthers('shop.events') !== undefined,
  unread: (view) => view.unread('shop.events', 'readers') !== undefined,
  useOfStream: async (view) => (await view.useOfStream('shop.events')) !== undefined,
  needsOf: (view) =>
    view.needsOf({ operations: [{ type: 'range', name: 'shop.events', from: '5-0', to: '6-0', max: 1 }] }).length > 0,
}

const SEEING: UserName[] = ['queues', 'read', 'write', 'configure']
const READING =
  /^(isEmpty|needsRenewal|streamInfo|read|watchStream|\w+Timestamp|isCommitting|partitionProducers|poppable|nextPopped|unread)/

function servedBy(member: ViewMember): UserName[] {
  if (member.startsWith('transaction')) return ['operator']
  if (member === 'useOfStream') return ['configure', 'operator']
  if (member === 'targetProtocol') return ['write', 'publish']
  if (member.startsWith('consumerGroup')) return ['queues', 'read', 'configure']
  if (/^(exchange|bindings)/.test(member)) return [...SEEING, 'publish']
  return READING.test(member) ? ['queues', 'read'] : SEEING
}

describe("a session's view", () => {
  it.each(Object.keys(probes) as ViewMember[])('%s serves only the users with its permission', async (member) => {
    const [shown, allowed] = [[] as string[], [] as string[]]
    for (const [name, view] of views) {
      if (await probes[member](view)) shown.push(name)
      if (view.allows(member, 'shop.jobs')) allowed.push(name)
    }
    const expected = servedBy(member)
    expect({ shown, allowed }).toEqual({ shown: expected, allowed: expected })
  })

  it('leaves out the sources of dead letters that the user may not use', async () => {
    expect(await views.get('queues')!.deadLetterSources('shop.failed')).toEqual(['shop.jobs'])
  })

  it('shows an exclusive queue to its owner without a permission, and lists it for nobody', async () => {
    const { raw, view } = await addUser('owner', users.queues)
    await raw.command({ type: 'configureQueue', queue: 'shop.own', settings: { exclusive: true, durable: false } })
    expect(await view.sharedQueueNames('shop.')).toEqual(['shop.list', 'shop.failed', 'shop.jobs'])
    await root.admin.setUser('owner', { rights: { queues: ['other'] } })
    const other = (await logIn(tokenOf('owner'))).view
    const seen = [view, other].map((each) => [
      each.queueInfo('shop.own')?.exclusive,
      each.queueStats('shop.own')?.queue,
    ])
    expect(seen).toEqual([
      [true, 'shop.own'],
      [undefined, undefined],
    ])
  })

  it('rejects a waiting read if the user has lost the permission meanwhile', async () => {
    const { view } = await addUser('revoked', users.queues)
    const { identity } = await view.streamInfo('shop.wide')
    const reading = isRead(view.readStream('shop.wide', { identity, offsets: [0, 0], waitMs: 5_000 }))
    await root.admin.setUser('revoked', { rights: { queues: ['other'] } })
    await root.stream('shop.wide').append('t', 'secret')
    expect(await reading).toBe(false)
  })

  it('shows nothing once its session has ended', async () => {
    const { client, view } = await logIn('master')
    await client.close()
    await eventually(() => view.queueInfo('shop.jobs') === undefined)
    await expect(view.readStream('shop.events', cursor)).rejects.toMatchObject({ code: 'SessionLost' })
  })
})
