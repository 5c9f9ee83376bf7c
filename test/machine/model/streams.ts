/** Streams in the reference model: each partition is the list of all messages that it ever got. */

import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { FinePermission } from '../../../wire/model/permissions/types.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'
import { refusedSourcesOf, unsetDeadLetter } from './authors.ts'
import { excessOfCluster } from './cluster-limits.ts'
import { callerOf, isForeign, shareRetention } from './defaults.ts'
import { removeBindings } from './exchanges.ts'
import { positiveMurmur2 } from './murmur2.ts'
import { destinedExchange, destinedQueue, exchangeDestination, patternProblem, queueNameProblem } from './names.ts'
import { has, maySubscribe, streamDeleted } from './permissions.ts'
import { retentionWithPolicies } from './policies.ts'
import { nameOf } from './principals.ts'
import { isProtectedStream, wouldDelete } from './protected-messages.ts'
import { deleteQueue, endOverride, isTarget } from './queues.ts'
import { excessOf, excessOfStream, hasDiskQuota } from './quotas.ts'
import { streamAppeared } from './revocation.ts'
import { isSpared } from './spared.ts'
import {
  ANY_TEXT,
  type LoggedMessage,
  type ModelCommand,
  type ModelPartition,
  type ModelSession,
  type ModelState,
  type ModelStream,
} from './state.ts'
import { addedKeys, DELETE, isStore, keyIn, keyLimitsOf, lastsOf, UPDATE } from './stream-keys.ts'
import { isInUse } from './use.ts'

type CommandResult = Omit<OutcomeNotice, 'sequence'>
export type StreamCommand = Exclude<Extract<ModelCommand, { readonly stream: string }>, { readonly queue: string }>

const LIMITS = ['ageMs', 'bytes', 'count']
/** A message may stay for this long after its age is reached. */
const AGE_SLACK_MS = 1000
/** No log is long enough to fill a tail of a stream with segments of this size. */
const SEGMENT_BYTES = 128 * 1024 * 1024

function rejected(code: NonNullable<CommandResult['code']>): CommandResult {
  return { code, message: ANY_TEXT }
}

export function isStreamCommand(command: ModelCommand): command is StreamCommand {
  return 'stream' in command && command.type !== 'declareGroup'
}

/** An invalid name needs no right, since it is rejected anyway. */
export function mayUseStream(
  model: ModelState,
  session: ModelSession,
  permission: FinePermission,
  name: string,
): boolean {
  return queueNameProblem(name) !== undefined || has(model, session, permission, name, 'stream')
}

export function applyStreamCommand(
  model: ModelState,
  session: ModelSession,
  command: StreamCommand,
): CommandResult | undefined {
  if (queueNameProblem(command.stream) !== undefined) return rejected('Validation')
  if (command.type === 'declareStream') return declare(model, session, command)
  const stream = model.streamNamed(command.stream)
  if (stream === undefined) return command.type === 'deleteStream' ? undefined : rejected('NotFound')
  switch (command.type) {
    case 'addStreamReader':
      session.readers = new Map(session.readers).set(command.reader, stream)
      return undefined
    case 'deleteStream': {
      const groups = model.queues.filter(({ group }) => group?.stream === stream)
      if (isProtectedStream(model, stream)) return rejected('Forbidden')
      if (isSpared(model, session, stream) || (command.ifUnused && isInUse(model, stream)))
        return rejected('Precondition')
      if (command.ifEmpty && stream.deadLetters) return rejected('Precondition')
      if (command.ifLatest && !isStore(stream)) return rejected('Precondition')
      const refused = refusedSourcesOf(model, stream.name)
      const isNeeded =
        groups.some((queue) => isTarget(model, queue)) ||
        (model.machineVersion >= 6 && isTarget(model, stream, [...groups, ...refused]))
      if (isNeeded || (command.ifEmpty && hasMessages(stream))) return rejected('Precondition')
      if (command.strict && model.machineVersion >= 9) {
        const hasOffsets = model.consumerGroups.some(({ offsets }) =>
          offsets.some((each) => each.stream === stream.name),
        )
        const isRead = model.sessions.some(({ readers }) => [...(readers?.values() ?? [])].includes(stream))
        if (stream.deadLetters || hasMessages(stream) || groups.length > 0 || hasOffsets || isRead)
          return rejected('Precondition')
      }
      refused.forEach(unsetDeadLetter)
      for (const queue of groups) deleteQueue(model, queue)
      for (const queue of command.strict ? [] : groups) endOverride(model, session, queue)
      removeBindings(model, ({ to }) => to === `#${stream.name}`)
      model.streams = model.streams.filter((each) => each !== stream)
      streamDeleted(model, stream)
      for (const group of model.consumerGroups)
        group.offsets = group.offsets.filter((each) => each.stream !== stream.name)
      model.changedStreams.add(stream)
      return undefined
    }
    case 'setRetention':
      if (!isRetention(command.retention)) return rejected('Validation')
      if (isStore(stream)) return rejected('Precondition')
      if (wouldDelete(model, stream, { retention: command.retention })) return rejected('Forbidden')
      stream.retention = command.retention
      for (const partition of stream.partitions) partition.grace = undefined
      for (const limit of LIMITS) stream.origin?.unchosen.delete(limit)
      retain(model, stream, 0)
      return undefined
    case 'bindStream': {
      const rejection =
        rejectionOfPattern(model, session, command.pattern, stream.name) ??
        excessOfBindings(model, stream.creator, stream, [command.pattern])
      if (rejection === undefined) stream.patterns.add(command.pattern)
      if (rejection === undefined && command.pattern === stream.name) stream.origin?.unchosen.delete('binding')
      return rejection
    }
    case 'unbindStream':
      if (patternProblem(command.pattern) !== undefined) return rejected('Validation')
      stream.patterns.delete(command.pattern)
      if (command.pattern === stream.name) stream.origin?.unchosen.delete('binding')
      return undefined
  }
}

function declare(
  model: ModelState,
  session: ModelSession,
  command: Extract<StreamCommand, { type: 'declareStream' }>,
): CommandResult | undefined {
  const { stream: name, retention, partitions = 1, segmentBytes, bind = [], amqp, ifAbsent } = command
  if (!isRetention(retention) || partitions < 1) return rejected('Validation')
  if (Object.values(amqp ?? {}).some((value) => typeof value === 'object')) return rejected('Validation')
  if (segmentBytes !== undefined && (segmentBytes < 16_384 || segmentBytes > SEGMENT_BYTES))
    return rejected('Validation')
  const known = model.streamNamed(name)
  const caller = callerOf(model, command.defaults)
  const { ageMs } = retention
  const choosesAge = ageMs !== undefined && known?.origin?.unchosen.has('ageMs') && !caller.names.includes('ageMs')
  const deletes = choosesAge && wouldDelete(model, known!, { retention: { ...known!.retention, ageMs } })
  if (known !== undefined && ifAbsent) {
    if (!isForeign(known, caller.protocol) || command.validateOnly) return undefined
    if (deletes) return rejected('Forbidden')
    shareRetention(model, known, retention, caller.names, !known.config && Boolean(command.config))
    known.config ||= command.config
    const binds = bind.includes(name) && known.origin!.unchosen.has('binding')
    if (binds && has(model, session, 'subscribe', name) && !excessOfBindings(model, known.creator, known, [name]))
      known.patterns.add(name)
    retain(model, known, 0)
    return undefined
  }
  const isRead = model.sessions.some(({ readers }) => [...(readers?.values() ?? [])].includes(known!))
  const lockOut = isRead && known!.partitions.length === 1 && partitions > 1 ? rejected('Precondition') : undefined
  if (known !== undefined && command.mustBeNew) return rejected('Conflict')
  const keyLimits = keyLimitsOf(model, known, command)
  const rejection =
    bind.map((pattern) => rejectionOfPattern(model, session, pattern, name)).find((each) => each !== undefined) ??
    excessOfBindings(model, known?.creator ?? session.user, known, bind) ??
    (model.queueNamed(name) && rejected('Precondition')) ??
    ('code' in keyLimits
      ? keyLimits
      : (excessOfCluster(model, 'storeKeys', addedKeys(known, keyLimits)) ??
        excessOfCluster(model, 'partitions', partitions - (known?.partitions.length ?? 0)) ??
        lockOut ??
        excessOfStream(model, session.user, known, { ...keyLimits, partitions }))) ??
    (known === undefined ? excessOf(model, session.user, 'queues') : undefined) ??
    (deletes ? rejected('Forbidden') : undefined)
  if (rejection !== undefined || command.validateOnly) return rejection
  const empty = {
    segmentBytes: SEGMENT_BYTES,
    patterns: new Set<string>(),
    partitions: [],
    delayed: [],
    maxKeys: 0,
    maxBytes: 0,
  }
  const stream: ModelStream = known ?? {
    id: model.generatedId(),
    epoch: Math.max(0, Math.floor(model.wallMs)),
    name,
    creator: session.user,
    amqp,
    retention,
    config: command.config,
    createdMs: model.wallMs,
    ...empty,
  }
  if (known === undefined) model.streams.push(stream)
  Object.assign(stream, keyLimits)
  if (known === undefined && model.machineVersion >= 6 && !isStore(stream)) {
    stream.origin = { protocol: caller.protocol, unchosen: new Set([...LIMITS, 'binding']) }
  }
  shareRetention(model, stream, retention, caller.names, true)
  if (bind.includes(name) && !caller.names.includes('binding')) stream.origin?.unchosen.delete('binding')
  retain(model, stream, 0)
  while (stream.partitions.length < partitions)
    stream.partitions.push({ messages: [], first: 0, firstMax: 0, sealed: 0 })
  stream.segmentBytes = segmentBytes ?? stream.segmentBytes
  for (const pattern of bind) stream.patterns.add(pattern)
  if (known === undefined) streamAppeared(model, stream)
  return undefined
}

function excessOfBindings(
  model: ModelState,
  user: string,
  known: ModelStream | undefined,
  patterns: readonly string[],
) {
  const added = new Set(patterns.filter((pattern) => !known?.patterns.has(pattern))).size
  return added > 0 ? excessOf(model, user, 'streamBindings', added) : undefined
}

function hasMessages(stream: ModelStream): boolean {
  const { partitions, delayed } = stream
  if (isStore(stream)) return delayed.length + lastsOf(stream).size > 0
  return delayed.length > 0 || partitions.some(({ messages, first }) => first < messages.length)
}

/** Whether it is up to the machine if the stream is empty: its last messages may stay for a while after their age. */
export function mayBeEmpty(model: ModelState, stream: ModelStream): boolean {
  return stream.delayed.length === 0 && hasMessages(stream) && retentionWithPolicies(model, stream).ageMs !== undefined
}

export function isRetention(retention: RetentionLimits): boolean {
  return Object.entries(retention).every(([limit, value]) => {
    return LIMITS.includes(limit) && Number.isInteger(value) && value >= 1
  })
}

function rejectionOfPattern(
  model: ModelState,
  session: ModelSession,
  pattern: string,
  stream: string,
): CommandResult | undefined {
  if (patternProblem(pattern) !== undefined) return rejected('Validation')
  return maySubscribe(model, session, pattern, stream) ? undefined : rejected('Forbidden')
}

/** Why a message cannot be appended to the stream that it names. */
export function rejectionOfAppend(
  model: ModelState,
  session: ModelSession,
  destination: string,
  { stream: name, keyWrite, delayMs, deliverAtMs, streamId, linkSource, skipsBindings, deadlineMs }: MessageAttributes,
): CommandResult | undefined {
  if (name === undefined) return keyWrite === undefined ? undefined : rejected('Validation')
  if ((deadlineMs ?? Infinity) < model.clockMs) return rejected('Timeout')
  if (!mayUseStream(model, session, 'write', name)) return rejected('Forbidden')
  if (queueNameProblem(name) !== undefined) return rejected('Validation')
  const stream = model.streamNamed(name)
  if (stream === undefined) return rejected('NotFound')
  const isTopic = (destinedQueue(destination) ?? destinedExchange(destination)) === undefined
  if (!isTopic && destination !== exchangeDestination({ exchange: '', keys: [name] })) return rejected('Validation')
  const needsStore = !isTopic || [DELETE, UPDATE].includes((keyWrite ?? 0) % 4)
  if ((needsStore && !isStore(stream)) || (keyWrite !== undefined && stream.maxKeys === 0))
    return rejected('Precondition')
  if ((delayMs ?? deliverAtMs) !== undefined) return rejected('Validation')
  if ((streamId ?? stream.id) !== stream.id) return rejected('Precondition')
  const isCopy = linkSource !== undefined || skipsBindings === 1
  return isCopy && !mayUseStream(model, session, 'write', 'meshmq.links') ? rejected('Forbidden') : undefined
}

/** What the message does with a stream that is bound to its topic. It may be a link's copy. */
export function decisionFor(
  model: ModelState,
  { name }: ModelStream,
  { stream, linkSource = '', skipsBindings }: MessageAttributes,
): 'follows' | 'leavesOut' | 'undecided' {
  if (stream === undefined || stream === name) return 'follows'
  if (skipsBindings === 1) return 'leavesOut'
  const [links, [cluster, text]] = [model.streamNamed('meshmq.links'), linkSource.split(' ')]
  if (links === undefined || !isStore(links) || !lastsOf(links).has(`meshmq.linked ${cluster} ${name}`))
    return 'follows'
  if (text === undefined) return 'leavesOut'
  const decisions: readonly string[] = text.match(/[+-]\w+/g) ?? []
  if (decisions.includes(`+${tagOf(name)}`)) return 'follows'
  return decisions.includes(`-${tagOf(name)}`) ? 'leavesOut' : 'undecided'
}

/** The last four digits, to the base 36, of the name's FNV-1a hash. */
function tagOf(name: string): string {
  const hash = [...name].reduce((sum, each) => Math.imul(sum ^ each.codePointAt(0)!, 16_777_619), 2_166_136_261)
  return (hash >>> 0).toString(36).padStart(4, '0').slice(-4)
}

export function partitionOf(
  { name, partitions }: ModelStream,
  { key, stream, partition }: MessageAttributes,
  session: number,
): number {
  if (stream === name && partition !== undefined) return partition % partitions.length
  return positiveMurmur2(key ?? `${session}`) % partitions.length
}

export function envelopeText(destination: string, { key, priority }: MessageAttributes): string {
  const target = destinedExchange(destination)
  return JSON.stringify([target?.keys[0] ?? destinedQueue(destination) ?? destination, target?.exchange, key, priority])
}

/** Gives the message its offset now, or when its delay is over. */
export function storeIn(
  model: ModelState,
  stream: ModelStream,
  session: number,
  message: LoggedMessage,
  attributes: MessageAttributes,
): void {
  const { delayMs, deliverAtMs = 0, keyWrite = 0, ttlMs = Infinity } = attributes
  if (isStore(stream) && attributes.stream === stream.name) {
    const last = lastsOf(stream).get(keyIn(stream, message.envelope)!)
    const kept = keyWrite % 4 === UPDATE ? last : undefined
    const more = { expiresMs: kept?.expiresMs ?? model.timeMs + ttlMs, isTombstone: keyWrite % 4 === DELETE }
    return append(model, stream, stream.partitions[0]!, { ...message, ...more, isNeedless: more.isTombstone && !last })
  }
  const partition = stream.partitions[partitionOf(stream, attributes, session)]!
  if (delayMs !== undefined) stream.delayed.push({ message, partition, clock: 'timeMs', atMs: model.timeMs + delayMs })
  else if (deliverAtMs > model.clockMs) stream.delayed.push({ message, partition, clock: 'clockMs', atMs: deliverAtMs })
  else append(model, stream, partition, message)
}

function append(model: ModelState, stream: ModelStream, partition: ModelPartition, message: LoggedMessage): void {
  const ofStream = hasDiskQuota(model, message.quotaOwner) ? nameOf(message.quotaOwner) : undefined
  const quotaOwner = isStore(stream) ? message.quotaOwner : ofStream
  partition.messages.push({ ...message, quotaOwner, timeMs: model.timeMs, wallMs: model.wallMs })
  model.changedStreams.add(stream)
  retain(model, stream, AGE_SLACK_MS)
}

/** Appends the delayed messages that are due, and removes those that are too old. */
export function passTime(model: ModelState): void {
  for (const stream of model.streams) {
    const expired = [...(isStore(stream) ? lastsOf(stream).values() : [])].filter(
      (each) => each.expiresMs <= model.timeMs,
    )
    for (const { offset } of expired.sort((a, b) => a.expiresMs - b.expiresMs)) {
      const { envelope } = stream.partitions[0]!.messages[offset]!
      append(model, stream, stream.partitions[0]!, { index: 0, position: 0, bytes: 0, envelope, isTombstone: true })
    }
    for (const clock of ['timeMs', 'clockMs'] as const) {
      const due = stream.delayed.filter((each) => each.clock === clock && each.atMs <= model[clock])
      stream.delayed = stream.delayed.filter((each) => !due.includes(each))
      for (const { partition, message } of due.sort((a, b) => a.atMs - b.atMs))
        append(model, stream, partition, message)
    }
    retain(model, stream, AGE_SLACK_MS)
  }
}

/** The times by this clock at which delayed messages are due. */
export function dueTimesOf({ streams }: ModelState, clock: 'timeMs' | 'clockMs'): number[] {
  return streams.flatMap(({ delayed }) => delayed.filter((each) => each.clock === clock).map(({ atMs }) => atMs))
}

export function retain(model: ModelState, stream: ModelStream, slackMs: number): void {
  const { partitions, segmentBytes } = stream
  const { ageMs = Infinity, bytes = Infinity, count = Infinity } = retentionWithPolicies(model, stream)
  for (const partition of partitions) {
    const { messages } = partition
    const { sinceMs = 0, end = 0 } = partition.grace ?? {}
    const olderThan = (ms: number) =>
      messages.filter(({ timeMs }) => model.timeMs - Math.max(timeMs, sinceMs) >= ms).length
    const [byCount, byBytes] = [messages.length - count, firstKeeping(partition, bytes)].map((at) =>
      at < end ? 0 : at,
    )
    const first = Math.max(byCount!, byBytes!, olderThan(ageMs + slackMs))
    // Age and bytes remove whole segments. An invariant of the machine bounds what they leave.
    const mayBeSealed = segmentBytes < SEGMENT_BYTES || partition.sealed > partition.first
    partition.first = Math.max(partition.first, mayBeSealed ? byCount! : first)
    partition.firstMax = Math.max(partition.firstMax, first, olderThan(ageMs))
  }
}

/** Whether the message at this offset is stored in one run with the one before it. */
export function isInBatch(messages: ModelPartition['messages'], offset: number): boolean {
  const [a, b] = [messages[offset - 1]!, messages[offset]!]
  const isTogether = a.timeMs === b.timeMs && a.wallMs === b.wallMs
  return a.index === b.index && a.position + 1 === b.position && isTogether && a.envelope === b.envelope
}

/** The offset of the newest messages that have this many bytes, and of the rest of their batch. */
function firstKeeping({ messages }: ModelPartition, bytes: number): number {
  let first = messages.length
  for (let kept = 0; first > 0 && (kept < bytes || isInBatch(messages, first));) kept += messages[--first]!.bytes
  return first
}
