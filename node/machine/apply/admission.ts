/** Which commands and publishes pass the memory alarm. A command that is missing here does not compile. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { onlyDeletes, type PublishFrame } from '../../../wire/frames/publish.ts'
import { Protocol } from '../../../wire/model/protocol-defaults.ts'
import { changesNothing } from '../commands/redeclarations.ts'
import { type Fields, isFields } from '../entry/msgpack-reader.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { Session, State } from '../state/state.ts'

/**
 * The AMQP adapter decides itself which publishes wait, since a publisher without confirms would not learn of a
 * rejection. When the level becomes critical, those that it has already read are accepted for this many milliseconds.
 */
const AMQP_GRACE_MS = 5_000

/** A queue gets a new consumer at any level while it has fewer than these. */
const CONSUMERS_ALWAYS_ADMITTED = 4

type Passes = (state: State, fields: Fields) => boolean

/** For commands that free memory or need next to none. */
const always: Passes = () => true
const never: Passes = () => false
/** For commands that add to the state, but that consumers need in order to start and to make progress. */
const unlessCritical: Passes = (state, fields) => state.memory.level !== 'critical' || changesNothing(state, fields)
/** A flood of consumers on one queue uses up the reserve, and must not keep the other queues from being drained. */
const withinReserve: Passes = ({ consumers, memory, queues }, { queue }) =>
  consumers.size < memory.consumersMax || (queues.get(queue as string)?.consumers.size ?? 0) < CONSUMERS_ALWAYS_ADMITTED

/** Clients declare their queues at each start. Workers also create temporary ones, for replies and remote control. */
const queueDeclaration: Passes = (state, fields) => {
  const { durable, exclusive } = isFields(fields.settings) ? fields.settings : fields
  const isTemporary = durable === false || exclusive === true
  return state.queues.has(fields.queue as string) || (isTemporary && unlessCritical(state, fields))
}

const binding: Passes = (state, fields) => {
  const queue = state.queues.get(fields.queue as string)
  const isTemporary = queue !== undefined && (!queue.durable || queue.owner !== undefined)
  return isTemporary ? unlessCritical(state, fields) : changesNothing(state, fields)
}

const passes: Readonly<Record<ControlCommand['type'], Passes>> = {
  declareQueue: queueDeclaration,
  configureQueue: queueDeclaration,
  declareGroup: (state, fields) => state.queues.has(fields.queue as string) || unlessCritical(state, fields),
  declareStream: changesNothing,
  declareExchange: (state, fields) =>
    state.exchanges.get(fields.exchange as string) !== undefined || unlessCritical(state, fields),
  bind: binding,
  bindExchange: binding,
  bindStream: changesNothing,
  growStream: never,
  addVirtualHost: never,
  setSchedule: ({ schedules }, { schedule }) => schedules.get(schedule as string) !== undefined,
  runSchedule: never,
  initProducer: unlessCritical,

  consume: withinReserve,
  receive: withinReserve,
  take: withinReserve,
  listen: unlessCritical,
  limitChannel: always,
  addStreamReader: always,
  joinConsumerGroup: unlessCritical,
  syncConsumerGroup: unlessCritical,
  reconcileGroupMember: unlessCritical,
  commitOffsets: unlessCritical,
  addToTransaction: unlessCritical,
  commitInTransaction: unlessCritical,
  // An operator may need a user, a policy or an override to end the alarm.
  setUser: unlessCritical,
  setPolicy: unlessCritical,
  overrideSettings: unlessCritical,

  // Transfers slow down to the pace of their target's consumers.
  redrive: always,
  move: always,
  endRedrive: always,
  redriveMessages: always,
  promoteMessages: always,
  removeMessages: always,
  deleteQueue: always,
  purgeQueue: always,
  countQueue: always,
  pauseQueue: always,
  resumeQueue: always,
  unbind: always,
  configureStream: always,
  setRetention: always,
  trimStream: always,
  unbindStream: always,
  deleteStream: always,
  removeStreamReader: always,
  seekGroup: always,
  configureExchange: always,
  unbindExchange: always,
  deleteExchange: always,
  removeVirtualHost: always,
  removePolicy: always,
  removeSchedule: always,
  removeUser: always,
  setLimit: always,
  setBucket: always,
  acceptObjectLoss: always,
  reportPositions: always,
  cancel: always,
  unlisten: always,
  closeSession: always,
  settleDetached: always,
  abortTransaction: always,
  endTransaction: always,
  leaveConsumerGroup: always,
  releaseGroupMember: always,
  deleteOffsets: always,
  deleteConsumerGroup: always,
}

/** Returns a rejection if the memory alarm refuses the command, whose type must be known. */
export function memoryRejection(state: State, fields: Fields): Rejection | undefined {
  const { memory } = state
  return !memory.isRaised || passes[fields.type as ControlCommand['type']](state, fields) ? undefined : memory.rejection
}

/** Whether a frame passes the raised alarm. It may delete keys, or publish in a transaction that acknowledges. */
export function publishPasses({ memory, timeMs }: State, session: Session, frame: PublishFrame): boolean {
  const isAmqp = session.isLocal && session.protocol === Protocol.amqp
  if (memory.level === 'critical') return onlyDeletes(frame) || (isAmqp && timeMs < memory.changedMs + AMQP_GRACE_MS)
  return onlyDeletes(frame) || isAmqp || (frame.acks?.length ?? 0) > 0
}
