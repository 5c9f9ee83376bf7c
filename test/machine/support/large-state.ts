/**
 * A machine with a large state, and for each kind of frame and command the calls that cause the most work in it. A
 * command without a row here does not compile.
 */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import type { MessageState } from '../../../wire/model/queued-message.ts'
import { ID_MAX, idText } from '../../../wire/redis/entry-id.ts'
import type { Operation, OperationFields, OperationType, RedisTransaction } from '../../../wire/redis/operations.ts'
import { heartbeatOf, subscribing } from '../kafka/groups/consumers.ts'
import { pipelineFrame } from '../redis/client.ts'
import { call, multi, piece, script } from '../redis/resident/commands.ts'
import { encodeFrame, entryOf, type TestFrame } from './frames.ts'
import { finish } from './listings.ts'
import { DEAD_LETTERS, scene } from './scene.ts'
import { resultOf, World } from './world.ts'

type CommandOf<T> = Extract<ControlCommand, { readonly type: T }>
const DAY_MS = 24 * 60 * 60 * 1000

/** `size` is the number of queues, of consumers, of sessions, and of messages of each kind. At most 4,000. */
export function largeState(size: number) {
  const { world, client, configure, send } = scene(new World())
  const each = <T>(make: (i: number) => T) => Array.from({ length: size }, (_, i) => make(i))
  const run = (frames: readonly TestFrame[]) => {
    for (let left = frames; left.length > 0;) {
      // The commands that an entry leaves over are sent again.
      const gap = world.apply(...left).find((effect) => effect.type === 'gap')
      left = gap === undefined ? [] : left.filter((frame) => 'sequence' in frame && frame.sequence >= gap.expected)
    }
  }
  const control = (commands: readonly ControlCommand[]) => run(commands.map((command) => client.controlFrame(command)))
  const consuming = { prefetch: 1, visibilityTimeoutMs: DAY_MS }

  for (const queue of ['priorities', 'keys', 'target', 'busy', 'held', 'taken']) configure(queue)
  configure('limited', { maxBytes: 1, overflow: 'reject' })
  configure('tagged', {
    protocol: { name: 'sqs', values: Object.fromEntries(each((i) => [i.toString(36), 1]).slice(0, 3000)) },
  })
  configure('held', { deadLetter: { topic: 'wide' } })
  client.control({ type: 'declareExchange', exchange: 'fan', kind: 'fanout' })
  client.control({ type: 'setUser', user: 'ann', rights: { queues: ['#'] } })
  control(
    each((i) => ({
      type: 'configureQueue',
      queue: `many.${i}`,
      settings: i === 0 ? {} : { deadLetter: `many.${i - 1}` },
    })),
  )
  control(each((i) => ({ type: 'bind', queue: `many.${i}`, pattern: 'wide' })))
  control(each((i) => ({ type: 'bindExchange', exchange: 'fan', queue: `many.${i}`, key: '' })))
  // Together they have all partitions but one.
  const streams = Math.min(size, limits.partitionsMax) / 2
  const declaring = { type: 'declareStream', retention: { count: size } } as const
  control(each((i) => ({ ...declaring, stream: `streams.${i}`, bind: ['streamed'] })).slice(0, streams - 1))
  client.control({ ...declaring, stream: 'long', partitions: streams, bind: each((i) => `long.${i}`).slice(0, 1000) })
  world.apply({ ...client.publishFrame(...each(() => 'long.0')), attributes: each((i) => ({ key: `${i}` })) })
  const groups = each((i) => `long.${i}`).slice(0, Math.min(size / 20, limits.groupsPerStreamMax - 1))
  control(groups.map((queue) => ({ type: 'declareGroup', stream: 'long', queue })))
  control(groups.map((queue) => ({ type: 'consume', queue, ...consuming })))
  const joining = {
    ...{ group: 'readers', client: 'c', host: 'h', sessionTimeoutMs: DAY_MS, rebalanceTimeoutMs: DAY_MS },
    ...{ protocolType: 'consumer', protocols: [{ name: 'range', metadata: '' }] },
  }
  const members = each((i) => `m${i}`).slice(0, Math.min(size / 2, limits.membersPerConsumerGroupMax))
  control(members.map((member) => ({ type: 'joinConsumerGroup', ...joining, member, isNew: true })))
  const offsets = each((partition) => ({ stream: 'long', partition, offset: 1, metadata: '' })).slice(0, streams)
  const committing = { member: '', generation: -1, offsets }
  const inGroup = { group: 'readers', member: 'm0', generation: 2 }
  const producing = { name: 'p', timeoutMs: limits.transactionMsMax }
  const { producer } = resultOf(client.control({ type: 'initProducer', ...producing })) as { producer: number }
  const named = { name: 'p', producer, epoch: 0 }
  const adding = { ...named, group: 'idle', partitions: offsets.map(({ partition }) => ['long', partition] as const) }
  client.control({ type: 'addToTransaction', ...adding })
  const opening = {
    type: 'openSession',
    connection: 1,
    name: 'c',
    node: 'n2',
    bootId: 1,
    leaseMs: 1,
    detachGraceMs: 0,
    user: 'ann',
  } as const
  world.applyBytes(
    entryOf(
      world.timeMs,
      each((nonce) => encodeFrame({ kind: 'node', command: { ...opening, nonce } })),
    ),
  )
  const crowd = world.open()
  run(each((i) => crowd.controlFrame({ type: 'consume', queue: 'busy', channel: 1, priority: i, ...consuming })))
  send('priorities', ...each((i) => ({ priority: (7 * i) % 256, ttlMs: DAY_MS + i })))
  send('keys', ...each((i) => ({ key: `${i}`, dedupId: `${i}`, dedupMs: DAY_MS })))
  send('held', ...each((i) => ({ key: `${i}` })))
  const holder = resultOf(
    client.control({ type: 'consume', queue: 'held', prefetch: size, visibilityTimeoutMs: DAY_MS }),
  ).consumer as number
  const taking = { queue: 'taken', waitMs: 0, visibilityTimeoutMs: DAY_MS, batchesKeys: true }
  send('taken', ...each((i) => ({ key: `${i % 2}` })))
  const receipts = client
    .control({ type: 'take', ...taking, max: size / 4, requestId: 'r' })
    .flatMap((effect) => (effect.type === 'received' ? effect.taken! : []))
    .slice(0, limits.namedMessagesMax)

  const pipeline = (operations: readonly Operation[], resident?: RedisTransaction) => {
    const frame = pipelineFrame(client, [{ ...resident, operations }])
    client.sequence += frame.topics.length
    return frame
  }
  // The keyspace gets their partitions for its store and its stream, whose name is the topic of the other streams.
  for (const stream of ['streams.0', 'streams.1']) client.control({ type: 'deleteStream', stream })
  const reading = { group: 'g', consumer: 'ann' }
  const ids = each((i) => `1-${i}`)
  world.apply(
    pipeline([
      { type: 'put', name: 'value', count: 1 },
      { type: 'push', name: 'list', end: 'left', count: size },
      { type: 'createGroup', name: 'streamed', group: 'g', creates: true },
    ]),
  )
  for (let i = 0; i < size; i += 100)
    world.apply(pipeline([{ type: 'append', name: 'streamed', count: 100, creates: false, id: ids[i] }]))
  world.apply(pipeline([{ type: 'take', name: 'streamed', ...reading, max: size, holds: true }]))

  const handles = (queue: string, state: MessageState) =>
    finish(world.machine.queues.list(queue, state, undefined, 5)!).map(({ copy }) => copy.handle)
  const commands: {
    readonly [T in ControlCommand['type']]: readonly Omit<CommandOf<T>, 'type'>[]
  } = {
    countQueue: [{ queue: 'busy' }],
    consume: [{ queue: 'busy', priority: -1, ...consuming }],
    receive: [{ queue: 'priorities', max: 100, waitMs: 0, visibilityTimeoutMs: 1 }],
    take: [
      { ...taking, max: 1, requestId: 'r' },
      { ...taking, max: size / 4 },
    ],
    settleDetached: (['extend', 'release', 'ackLate'] as const).map((action) => ({
      queue: 'taken',
      settlements: receipts.map((receipt) => ({ ...receipt, action, ms: DAY_MS })),
    })),
    reportPositions: [{}],
    setResidentPrefixes: [{ prefixes: ['results:'] }],
    protect: [{ pattern: 'other.#' }],
    // Removing a pattern visits every queue, but no message.
    unprotect: [],
    recordBackup: [{}],
    setLimit: [{ limit: 'redisKeys', value: 1_000_000 }],
    setBucket: [{ url: 's3://bucket' }],
    // This state has no object. The command finds its segment by a binary search.
    acceptObjectLoss: [],
    // This state has no flow. test/machine/flows/ checks the bound of this command.
    resumeFlow: [],
    limitChannel: [{ channel: 1, prefetch: 1 }],
    declareQueue: [{ queue: 'new' }],
    pauseQueue: [{ queue: 'busy' }],
    resumeQueue: [{ queue: 'busy' }],
    bind: [{ queue: 'target', pattern: 'wide' }],
    unbind: [{ queue: 'target', pattern: 'wide' }],
    listen: [{ pattern: 'wide' }],
    unlisten: [{ listener: 1 }],
    declareExchange: [{ exchange: 'other', kind: 'fanout' }],
    configureExchange: [{ exchange: 'other', protocol: { name: 'sns', values: {} }, ifProtocol: null }],
    bindExchange: [
      { exchange: 'other', toExchange: 'fan', key: '' },
      { exchange: 'other', toExchange: 'fan', key: '', ifArguments: '{}' },
    ],
    unbindExchange: [{ exchange: 'other', toExchange: 'fan', key: '' }],
    addVirtualHost: [{ virtualHost: 'many' }, { virtualHost: 'many', adopt: true }],
    removeVirtualHost: [{ virtualHost: 'many' }, { virtualHost: 'many', keep: true }],
    setUser: [{ user: 'ann', rights: { queues: [] } }],
    removeUser: [{ user: 'ann' }],
    move: [
      { queue: 'priorities', to: 'target', max: size / 4 },
      { queue: 'keys', to: 'target', max: size / 4, mayStop: true },
    ],
    configureQueue: [
      { queue: 'keys', settings: { perKey: { concurrency: 2 } } },
      { queue: `many.${size - 1}`, settings: {} },
      { queue: 'tagged', settings: {}, ifProtocol: null },
      { queue: 'priorities', settings: { maxLength: size / 2, overflow: 'drop-oldest' } },
      { queue: 'priorities', settings: { ttlMs: 0 } },
    ],
    overrideSettings: [
      { queues: 'many.*', settings: { maxAttempts: 3 } },
      { queues: '#.none', settings: { maxAttempts: 3 } },
    ],
    setPolicy: [{ policy: 'p', pattern: '^many\\.', amqpOnly: false, definition: { 'max-length': 1e6 } }],
    removePolicy: [{ policy: 'p' }],
    redrive: [{ queue: DEAD_LETTERS, to: 'target' }],
    setSchedule: [{ schedule: 's', everyMs: 100, topic: 'wide', message: 'AAEC' }],
    runSchedule: [{ schedule: 's' }],
    pauseSchedule: [{ schedule: 's' }],
    resumeSchedule: [{ schedule: 's' }],
    removeSchedule: [{ schedule: 's' }],
    declareStream: [
      { stream: 'long', retention: {} },
      { stream: 'last', retention: {}, bind: each((i) => `last.${i}`).slice(0, 1000) },
    ],
    declareGroup: [
      { stream: 'long', queue: 'long.last', match: each((i) => `#.${i}`).slice(0, limits.patternsPerGroupMax) },
    ],
    seekGroup: [{ queue: 'long.0' }, { queue: 'long.1', dryRun: true }],
    joinConsumerGroup: [{ ...joining, member: 'm0' }],
    syncConsumerGroup: [{ ...inGroup, assignments: members.map((member) => ({ member, assignment: 'AAEC' })) }],
    commitOffsets: [
      { ...inGroup, offsets },
      { group: 'idle', ...committing },
    ],
    addToTransaction: [adding],
    commitInTransaction: [{ ...named, group: 'idle', ...committing }],
    endTransaction: [{ ...named, commit: true, raisesEpoch: true }],
    abortTransaction: [named],
    initProducer: [{}, producing],
    growStream: [{ stream: 'long', partitions: streams + 1 }],
    trimStream: [{ stream: 'long', partition: 0 }],
    configureStream: [{ stream: 'long', retention: { count: 2 }, compacted: false, config: '', formerConfig: '' }],
    deleteOffsets: [{ group: 'readers', generation: 2, partitions: offsets.slice(1) }],
    reconcileGroupMember: ['a', 'b', 'a'].map((id) =>
      heartbeatOf(id, 0, { subscription: subscribing('long', ...each((i) => `streams.${i}`)) }),
    ),
    releaseGroupMember: [{ group: 'g', member: 'a', epoch: 99 }],
    leaveConsumerGroup: [inGroup],
    deleteConsumerGroup: [{ group: 'idle' }],
    setRetention: [{ stream: 'long', retention: { count: 1, ageMs: 1 } }],
    bindStream: [{ stream: 'long', pattern: 'streamed' }],
    addStreamReader: [{ stream: 'long', reader: 1, name: 'r' }],
    removeStreamReader: [{ reader: 1 }],
    unbindStream: [{ stream: 'long', pattern: 'long.1' }],
    removeMessages: [{ queue: 'held', messages: handles('held', 'in-flight') }],
    promoteMessages: [{ queue: 'keys', messages: handles('keys', 'ready') }],
    redriveMessages: [{ queue: 'priorities', messages: handles('priorities', 'ready') }],
    endRedrive: [{ queue: DEAD_LETTERS, redrive: 1 }],
    purgeQueue: [{ queue: 'keys' }, { queue: 'taken', detached: true }],
    deleteExchange: [{ exchange: 'fan' }],
    deleteStream: [{ stream: 'long' }],
    cancel: [{ consumer: holder, touched: [[2, size]] }],
    deleteQueue: [{ queue: 'target' }, { queue: 'held' }],
    closeSession: [{}],
  }
  const all = { from: '0-0', to: idText(ID_MAX), max: size }
  const claiming = { ...reading, minIdleMs: 0, delivers: true }
  const operations: { readonly [T in OperationType]: OperationFields[T] & { readonly name?: string } } = {
    describe: {},
    put: { name: 'value', count: 1 },
    expire: { name: 'value', ttlMs: DAY_MS, when: [] },
    push: { name: 'list', end: 'left', count: 20 },
    peek: { name: 'list', start: 0, stop: -1 },
    remove: { name: 'list', messages: handles('list', 'ready') },
    pop: { name: 'list', end: 'right', max: size, to: { name: 'list', end: 'left' } },
    append: { count: 1, creates: true },
    range: all,
    inspect: { depth: 2, max: size },
    createGroup: { group: 'h', creates: true },
    moveGroup: { group: 'g', after: '0-0' },
    addConsumer: reading,
    take: { ...reading, max: size, holds: true },
    retake: { ...reading, from: '0-0', max: size },
    listPending: { group: 'g', ...all, minIdleMs: DAY_MS },
    claim: { ...claiming, ids: ids.slice(0, 100), isForced: true },
    claimIdle: { ...claiming, from: '0-0', max: size },
    acknowledge: { group: 'g', ids: ids.slice(0, 100) },
    erase: { ids: ids.filter((_, i) => i % 20 === 1) },
    trim: { length: size / 2 },
    deleteConsumer: reading,
    deleteGroup: { group: 'g' },
    delete: { name: 'list' },
  }
  const settle = (outcome: SettleOutcome, count: number) => () =>
    client.settleFrame({ consumer: holder, firstDelivery: 1, count, outcome, ms: DAY_MS })
  const frames: [name: string, make: () => TestFrame][] = [
    ['publish', () => client.publishFrame('wide')],
    [
      'publish of many sizes',
      () => ({ ...client.publishFrame(...Array(20).fill('wide')), sizes: each((i) => 2 + (i % 2)) }),
    ],
    ['publish to many consumers', () => client.publishFrame('#busy', '#busy')],
    ['publish to many streams', () => client.publishFrame('streamed')],
    ['append', () => ({ ...client.publishFrame('streamed'), attributes: { stream: 'long' } })],
    [
      'batch',
      () => ({
        ...client.publishFrame(...Array(20).fill('long')),
        batch: { partition: 0, timestampMs: undefined, producer: undefined },
      }),
    ],
    ['delay for many streams', () => ({ ...client.publishFrame('streamed'), attributes: { delayMs: 1 } })],
    ...Object.entries(operations).map(([type, row]): (typeof frames)[number] => [
      `pipeline ${type}`,
      () => pipeline(Array(3).fill({ type, name: 'streamed', ...row })),
    ]),
    ['pipeline with commands', () => pipeline([], multi(['SADD', 'members', ...ids], 'SMEMBERS members'))],
    ['pipeline with a scan', () => pipeline([], multi('KEYS *'))],
    ['pipeline with a script', () => pipeline([], multi(script(`for i = 1, ${size / 4} do ${call('INCR n')} end`)))],
    [
      'pipeline with a conversion',
      () => {
        const { version, length } = world.machine.redis.describe('list')
        return pipeline([], piece('list', { version, items: ids.slice(0, length) }))
      },
    ],
    ['extend', settle(SettleOutcome.extended, size)],
    ['reject', settle(SettleOutcome.rejected, 20)],
    ['nodeLost', () => ({ kind: 'node', command: { type: 'nodeLost', node: 'n2', bootId: 1 } })],
  ]
  const byCommand = Object.entries(commands).flatMap(([type, rows]) => {
    const sender = type === 'limitChannel' || type === 'closeSession' ? crowd : client
    return rows.map((row): (typeof frames)[number] => [
      `${type} ${JSON.stringify(row)}`,
      () => sender.controlFrame({ type, ...row } as ControlCommand),
    ])
  })
  const removals = byCommand.findIndex(([name]) => name.startsWith('deleteExchange'))
  /** Ordered so that the subject of each call still exists. */
  const calls = byCommand.toSpliced(removals, 0, ...frames)
  return { world, calls, senders: [client, crowd] }
}
