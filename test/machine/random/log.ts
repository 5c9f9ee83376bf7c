/**
 * Random logs for the property tests. An operation is a kind of frame and a seed. Its frame is drawn against the model
 * as the log is written, from tables with a row for each command (commands.ts), setting and attribute (settings.ts).
 */

import type { CleanerStep } from '../../../node/machine/entry/cleaner-command.ts'
import type { NodeCommand } from '../../../node/machine/index.ts'
import { type JobReport, ReportKind } from '../../../wire/frames/job-reports.ts'
import type { HeldDeliveries } from '../../../wire/frames/session.ts'
import { type SettleItem, SettleOutcome } from '../../../wire/frames/settle.ts'
import type { DeliveryAck } from '../../../wire/frames/transaction-acks.ts'
import { DedupMode, type MessageAttributes } from '../../../wire/message/attributes.ts'
import { omissions } from '../../../wire/model/job.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import { fc } from '../../support/property.ts'
import type { Model } from '../model/model.ts'
import { CUSTOMERS } from '../model/principals.ts'
import type { ModelSession } from '../model/state.ts'
import type { TestFrame } from '../support/frames.ts'
import { drawCommand } from './commands.ts'
import { drawHeard } from './consumer-groups.ts'
import { Chooser, consumerOf, type Draw, type Fields, queueOf, withoutUndefined } from './draws.ts'
import { drawExchangeDestination } from './exchanges.ts'
import { drawScan, feedFrame } from './groups.ts'
import { latestBoot } from './opening.ts'
import { redeliveryFrame } from './redelivery.ts'
import { fireFrame } from './schedules.ts'
import { attributeValues, drawAttributes } from './settings.ts'
import { drawKeyWrite, streamOf } from './streams.ts'
import { USERS } from './users.ts'

const TOPICS = ['x.y', 'x.y', 'x.y', 'x.z', 'x.z', 'w', 'x', 'x.z.z', 'not good']
const SESSIONS_MAX = 7

export interface Operation {
  readonly type: 'publish' | 'settle' | 'control' | 'node' | 'redelivery'
  readonly seed: number
}

export interface LogEntry {
  readonly elapsedMs: number
  /** By how much the wall clock jumps before that. */
  readonly jumpMs: number
  readonly operations: readonly Operation[]
}

const seed = fc.noShrink(fc.noBias(fc.nat()))

const operation: fc.Arbitrary<Operation> = fc.record({
  type: fc.noShrink(
    fc.constantFrom('publish', 'publish', 'settle', 'settle', 'control', 'control', 'control', 'node', 'node'),
  ),
  seed,
})

const entry: fc.Arbitrary<LogEntry> = fc.record({
  elapsedMs: fc.constantFrom(
    0,
    0,
    0,
    1,
    1,
    1,
    1,
    1,
    1,
    5,
    5,
    5,
    5,
    20,
    20,
    20,
    20,
    20,
    60,
    60,
    60,
    100,
    100,
    100,
    400,
    400,
    1100,
  ),
  jumpMs: fc.constantFrom(0, 0, 0, 0, 0, 0, 0, 0, 30, -40, 1000, -700),
  operations: fc.array(operation, { minLength: 1, maxLength: 6 }),
})

export const randomLog: fc.Arbitrary<LogEntry[]> = fc.noBias(
  fc.array(entry, { minLength: 1, maxLength: 60, size: 'max' }),
)

/** A generator for the choices that are made once for the whole log, such as its first settings. */
export function randomOf(log: readonly LogEntry[]): Chooser {
  return new Chooser(1 + (log[0]?.operations[0]?.seed ?? 0))
}

/** The frame that an operation means in this state; undefined if it means nothing. */
export function frameOf(model: Model, { type, seed }: Operation): TestFrame | undefined {
  const random = new Chooser(seed)
  const feed = type === 'node' && random.chance(0.4) ? feedFrame(model, random) : undefined
  if (feed !== undefined) return feed
  if (type === 'node') return (random.chance(0.35) ? fireFrame(model, random) : undefined) ?? nodeFrame(model, random)
  const session = sessionOf(model, random, (each) => {
    return (
      each.to !== undefined && (type !== 'settle' || model.openOfSession(each).length > 0 || hasSuspended(model, each))
    )
  })
  if (session === undefined) return nodeFrame(model, random)
  const draw = { random, model, session }
  if (type === 'redelivery') return { ...stamp(draw), ...redeliveryFrame(draw) }
  if (type === 'publish') return publishFrame(draw)
  if (type === 'control') return { ...stamp(draw), kind: 'control', command: drawCommand(draw) }
  return { ...stamp(draw), kind: 'settle', tag: random.below(15), items: some(random, () => settleItem(draw)) }
}

function hasSuspended(model: Model, session: ModelSession): boolean {
  return model.consumers.some((each) => each.session === session && each.isSuspended)
}

/** Mostly a session for which `fits` is true. */
function sessionOf(model: Model, random: Chooser, fits: (session: ModelSession) => boolean): ModelSession | undefined {
  return random.pick(random.chance(0.07) ? model.sessions : model.sessions.filter(fits))
}

function some<T>(random: Chooser, make: () => T): T[] {
  return Array.from({ length: 1 + random.below(5) }, make)
}

/** The header fields of a frame. Rarely invalid ones: an old epoch, a gap, a duplicate. */
function stamp({ random, session }: Draw) {
  return {
    session: session.id,
    epoch: (session.to?.epoch ?? 1) - Number(random.chance(0.02)),
    sequence: Math.max(1, session.lastSequence + 1 + (random.maybe(0.08, 1, -1, -2, -4) ?? 0)),
    seen: random.chance(0.25) ? Math.max(0, session.lastSequence - random.below(3)) : 0,
  }
}

/** Features of later versions are occasionally tried under version 3 as well. */
function mayBeNew({ random, model }: Draw): boolean {
  return model.machineVersion >= 4 || random.chance(0.03)
}

const SUCCESSOR = { dedupMode: DedupMode.debounce, dedupId: 'i', key: 'a' }

function publishFrame(draw: Draw): TestFrame {
  const { random, model, session } = draw
  const isNew = mayBeNew(draw)
  const stream = random.maybe(model.streams.length > 0 ? 0.25 : 0.01, streamOf(draw))
  const destination = () => {
    if (stream !== undefined && random.chance(model.streamNamed(stream)?.maxBytes ? 0.5 : 0.02))
      return storeDestination(stream)
    if (!isNew || random.chance(stream === undefined ? 0.6 : 0.9)) return random.pick(TOPICS)
    return random.chance(0.5) ? `#${queueOf(draw)}` : drawExchangeDestination(draw)
  }
  // Messages that follow each other to one destination are stored as a run.
  const hasJobIds = model.machineVersion >= 7 && random.chance(stream === undefined ? 0.3 : 0.02)
  const holding = model.messages.filter(({ holds }) => holds !== undefined)
  const jobQueue = () => (holding.length > 0 && random.chance(0.6) ? random.pick(holding).queue.name : queueOf(draw))
  const common = hasJobIds && random.chance(0.95) ? `#${jobQueue()}` : random.maybe(0.3, destination())
  const topics = some(random, () => common ?? destination())
  const hasAttributes = isNew && random.chance(0.7)
  const attributes = topics.map(() => ({
    ...(stream !== undefined && random.chance(0.9) && { stream, ...drawKeyWrite(draw, stream) }),
    ...(hasAttributes && drawAttributes(random, model.clockMs)),
    ...(hasJobIds && random.chance(0.9) && { dedupMode: random.pick(attributeValues.dedupMode) }),
    ...(hasJobIds && random.chance(0.95) && { dedupId: random.pick(attributeValues.dedupId), dedupMs: 50 }),
    // A successor needs the dedup id and the key of an earlier debounced job.
    ...(hasJobIds && model.machineVersion >= 8 && random.chance(0.4) && SUCCESSOR),
  }))
  const sizes = topics.map(() => random.oneOf(2, 2, 40, 130, 999))
  const protocol = model.machineVersion < 5 ? undefined : random.maybe(0.2, 'sqs')
  // The drawn sizes decide which messages name a partition, and which have their own limit of attempts.
  const withPartition = (each: MessageAttributes, i: number): MessageAttributes => {
    const partition = attributeValues.partition[(session.lastSequence + i) % attributeValues.partition.length]
    return model.machineVersion >= 6 && stream !== undefined && sizes[i]! > 100 ? { ...each, partition } : each
  }
  const withMaxAttempts = (each: MessageAttributes, i: number): MessageAttributes => {
    const maxAttempts = attributeValues.maxAttempts[(session.lastSequence + i) % attributeValues.maxAttempts.length]
    return model.machineVersion >= 6 && hasAttributes && sizes[i] === 40 ? { ...each, maxAttempts } : each
  }
  const asCopy = (each: MessageAttributes, i: number): MessageAttributes => {
    if (model.machineVersion < 7 || stream === undefined || sizes[i] === 2) return each
    const turn = session.lastSequence + i
    const pick = <T>(values: readonly T[]) => values[turn % values.length]!
    const streamId = turn % 11 === 0 ? pick(attributeValues.streamId) : model.streamNamed(stream)?.id
    const bindings =
      sizes[i] === 40
        ? { skipsBindings: pick(attributeValues.skipsBindings) }
        : { linkSource: pick(attributeValues.linkSource) }
    return { ...each, ...(streamId !== undefined && { streamId }), ...(turn % 5 > 0 && bindings) }
  }
  const withDeadline = (each: MessageAttributes): MessageAttributes => {
    if (model.machineVersion < 11 || stream === undefined || random.chance(0.6)) return each
    if (random.chance(0.1)) return { ...each, deadlineMs: 0 }
    return { ...each, deadlineMs: Math.max(0, Math.floor(model.clockMs) + random.pick(attributeValues.deadlineMs)) }
  }
  const published = {
    ...stamp(draw),
    topics,
    sizes,
    protocol,
    attributes: attributes.map(withPartition).map(withMaxAttempts).map(asCopy).map(withDeadline),
  }
  if (random.chance(0.04)) return { ...published, kind: 'refused' }
  // A part of a transaction is never sent again.
  const isTransaction = isNew && published.sequence > session.lastSequence && random.chance(0.2)
  return { ...published, kind: 'publish', acks: isTransaction ? acksOf(draw) : undefined }
}

function acksOf({ random, model, session }: Draw): DeliveryAck[] {
  const open = random.shuffled(model.openOfSession(session)).slice(0, random.below(3))
  const acks = open.map(({ state }) => {
    const rejected = random.maybe(model.machineVersion < 5 ? 0.03 : 0.4, {}, { error: 'boom' }, { error: 'bang' })
    return { consumer: state.consumer.id, delivery: state.delivery, ...(rejected && { rejected }) }
  })
  return random.maybe(0.15, [...acks, ...acks], [{ consumer: 5, delivery: 5 }]) ?? acks
}

function settleItem(draw: Draw): SettleItem {
  const { random, model } = draw
  const consumer = consumerOf(draw)
  const firstDelivery =
    random.pick(consumer === undefined ? [] : model.openOf(consumer))?.state.delivery ?? 1 + random.below(9)
  const isNew = mayBeNew(draw)
  // For other consumers these outcomes mean nothing.
  const reports = consumer?.reportsStarts
    ? { started: 3, returned: 1, resumed: 1 }
    : { started: 0.1, returned: 0.1, resumed: 0.1 }
  const weights = isNew
    ? { failed: 3, accepted: 2, kept: 2, claimed: model.machineVersion >= 10 ? 2 : 0.1 }
    : { accepted: 3, released: 2, postponed: 0, failed: 0, kept: 0, reported: 0, claimed: 0 }
  const name = random.rowOf(SettleOutcome, { ...weights, ...reports, ...(consumer?.isSuspended && { resumed: 10 }) })
  const isExtension = name === 'extended' || name === 'kept'
  const isFinal = name === 'accepted' || name === 'rejected'
  return {
    consumer: consumer?.id ?? 3,
    firstDelivery,
    count: random.oneOf(0, 1, 1, 1, 1, 2, 3, 9),
    outcome: SettleOutcome[name],
    ms: isExtension ? random.oneOf(0, 60, 3000, 3000) : isFinal ? 0 : random.oneOf(0, 0, 30, 500),
    error: isNew && !isExtension && name !== 'accepted' ? random.maybe(0.6, 'boom', 'bang') : undefined,
    report: random.chance(model.machineVersion >= 5 ? 0.7 : 0.005) ? drawReport(random, name) : undefined,
  }
}

/** Mostly of the kind that fits the outcome. Ids repeat, and a few reports are invalid. */
function drawReport(random: Chooser, outcome: keyof typeof SettleOutcome): JobReport {
  const fitting = outcome === 'accepted' ? 'value' : outcome === 'reported' ? 'progress' : 'error'
  return {
    kind: random.maybe(0.3, ...Object.values(ReportKind), 9 as ReportKind) ?? ReportKind[fitting],
    session: random.maybe(0.03, 0, 0.5, Number.NaN) ?? 4096,
    sequence: 1 + random.below(12),
    value: new Uint8Array(random.maybe(0.01, 65_537) ?? random.oneOf(0, 3, 3, 2500)),
    omitted: random.maybe(0.1, ...omissions),
  }
}

type BucketNodeCommand = 'folderChosen' | 'offloaded' | 'objectsDeleted' | 'claimWritten' | 'objectsChecked'

/** The commands of the cleaner and for the bucket are drawn with the producers (kafka/producers/mixed-log.ts). */
type NodeRows = {
  readonly [T in Exclude<NodeCommand['type'], CleanerStep['type'] | BucketNodeCommand>]: (
    model: Model,
    random: Chooser,
  ) => Fields<Extract<NodeCommand, { type: T }>> | undefined
}

/** Undefined: the command makes no sense now. */
export const nodeRows: NodeRows = {
  openSession: (model, random) => {
    if (model.sessions.length >= SESSIONS_MAX) return undefined
    const user =
      model.users.length > 0 || random.chance(0.1)
        ? random.pick([...USERS, ...(model.machineVersion >= 10 ? CUSTOMERS : [])])
        : undefined
    const delays = { leaseMs: random.oneOf(407, 2003), detachGraceMs: random.oneOf(0, 53, 1009) }
    return {
      nonce: random.below(15),
      connection: 1,
      name: 's',
      user,
      protocol: random.maybe(0.8, 'sdk', 'amqp', 'redis'),
      isLocal: random.maybe(0.5, true, true, false),
      trusted: random.maybe(0.5, true, true, false),
      identity: random.maybe(0.5, 'one', 'two'),
      ...delays,
      ...bootOf(model, random),
    }
  },
  attach: (model, random) => {
    const session = sessionOf(model, random, ({ to }) => to === undefined) ?? random.maybe(0.5, ...model.sessions)
    return {
      nonce: random.below(15),
      session: session?.id ?? 77,
      connection: Math.max(0, (session?.connection ?? 1) + (random.maybe(0.2, -1, 0) ?? 1)),
      user: random.chance(0.03)
        ? random.oneOf('bob', model.machineVersion >= 10 ? CUSTOMERS[0] : 'bob')
        : session?.user || undefined,
      trusted: random.maybe(0.5, true, true, false),
      held: session === undefined ? [] : heldOf({ random, model, session }),
      ...bootOf(model, random),
    }
  },
  detach: (model, random) => {
    const keepers = model.sessions.filter(
      (each) => each.to && model.openOfSession(each).some(({ state }) => state.isKept || state.consumer.claimedUpTo),
    )
    const session = random.pick(keepers) ?? sessionOf(model, random, ({ to }) => to !== undefined)
    const epoch = (session?.to?.epoch ?? 1) - Number(random.chance(0.03))
    const isNodeDown = random.maybe(0.5, true, true, false)
    const isRevoked = (session?.isTrusted && !isNodeDown && random.chance(0.5)) || undefined
    return (
      session && { session: session.id, epoch, isNodeDown, isRevoked, isSilent: random.maybe(0.6, true, true, false) }
    )
  },
  nodeStarted: (model, random) => bootOf(model, random, 0.8),
  nodeSilent: (model, random) => bootOf(model, random),
  nodeLost: (model, random) => bootOf(model, random),
  advertise: (model, random) => ({ protocol: 'kafka', address: random.oneOf('', 'h:1'), ...bootOf(model, random) }),
  memoryMeasured: (model, random) => {
    const raised = model.boots.find(({ node }) => model.alarmedNodes.has(node))
    return raised === undefined
      ? { level: random.oneOf('high', 'none'), heapBytes: random.oneOf(0, 2 ** 28, 2 ** 32), ...bootOf(model, random) }
      : { level: 'none', heapBytes: 2 ** 30, node: raised.node, bootId: raised.bootId }
  },
  membersHeard: (model, random) => ({ members: drawHeard(model, random) }),
  topicsScanned: drawScan,
  clocksRead: (model, random) => {
    const lastMs = Number.isFinite(model.clockOffsetMs) ? model.timeMs + model.clockOffsetMs : model.clockMs
    const earliestMs = Math.max(0, Math.round(lastMs) + random.oneOf(-500, 30, 300, 5000, 100_000))
    return { earliestMs, latestMs: earliestMs + random.oneOf(0, 0, 100, -1), isNewLeader: random.chance(0.8) }
  },
  advance: () => ({}),
}

function nodeFrame(model: Model, random: Chooser): TestFrame | undefined {
  // An alarm ends soon, since little else happens while it lasts.
  const memoryMeasured = model.alarmedNodes.size > 0 ? 20 : 1
  const type = random.rowOf(nodeRows, {
    attach: 12,
    detach: 4,
    openSession: 3,
    memoryMeasured,
    clocksRead: model.machineVersion >= 10 ? 3 : 1,
  })
  const fields = nodeRows[type](model, random)
  return fields && { kind: 'node', command: withoutUndefined({ type, ...fields }) }
}

/** `other`: how likely it is a former or a new boot of the node. */
function bootOf(model: Model, random: Chooser, other = 0.05) {
  const node = random.oneOf('n1', 'n2')
  return { node, bootId: latestBoot(model, node) + (random.maybe(other, -1, 1, 1) ?? 0) }
}

/** The deliveries that a reconnecting client reports: none, all, or runs that overlap and name unknown deliveries. */
function heldOf({ random, model, session }: Draw): HeldDeliveries[] {
  const way = random.oneOf('nothing', 'all', 'all', 'runs', 'runs')
  const own = way === 'nothing' ? [] : model.consumers.filter((each) => each.session === session)
  return own.map((consumer) => {
    const all = model.openOf(consumer).map(({ state }) => [state.delivery, 1] as const)
    const run = () => [Math.max(1, consumer.lastDelivery - random.below(9)), 1 + random.below(5)] as const
    return { consumer: consumer.id, runs: way === 'all' ? all : [run(), run()] }
  })
}
