/**
 * Applies node frames, which carry the commands that nodes issue themselves (entry/node-command.ts). An
 * invalid command has no effect. Only an invalid request to open or attach a session is answered with a rejection,
 * provided that it names the requesting boot and its nonce.
 */

import type { HeldDeliveries } from '../../../wire/frames/session.ts'
import { isCount, isObject } from '../../../wire/guards.ts'
import { limits } from '../../../wire/limits.ts'
import { memoryLevels } from '../../../wire/model/management/memory.ts'
import { isProtocolTag } from '../../../wire/model/protocol-defaults.ts'
import { UNMATCHED_SPANS_PER_GROUP_MAX } from '../base/constants.ts'
import { isRange } from '../base/ranges.ts'
import { isDelay, isName } from '../commands/result.ts'
import { recordScan } from '../delivery/unmatched.ts'
import { type Fields, readFields, type Value } from '../entry/msgpack-reader.ts'
import type { NodeCommand } from '../entry/node-command.ts'
import { clocksRead } from '../lifecycle/downtime.ts'
import { setMemoryLevel } from '../lifecycle/memory-alarm.ts'
import {
  type AttachRejection,
  attachSession,
  detachSession,
  endGrace,
  keepClaimed,
  loseBoot,
  openSession,
  returnAllBut,
  startBoot,
} from '../lifecycle/sessions.ts'
import { excuseBacklogs } from '../lifecycle/slow-consumers.ts'
import { noteDisruption, protocolNodeCommands } from '../protocols.ts'
import { principalProblem } from '../routing/authorize.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { currentAttachment, type State } from '../state/state.ts'
import type { Span } from '../stream/spans.ts'
import { cleanerCommands } from './cleaning.ts'
import { offloadingCommands } from './offloading.ts'

/** The type makes the compiler reject a command of entry/node-command.ts that is missing here. */
const commands: Readonly<Record<NodeCommand['type'], (context: ApplyContext, fields: Fields) => void>> = {
  openSession: (context, fields) => requestAttachment(context, fields, open),
  attach: (context, fields) => requestAttachment(context, fields, attach),
  detach,
  nodeStarted,
  advertise,
  nodeSilent,
  nodeLost,
  memoryMeasured,
  clocksRead,
  topicsScanned,
  ...cleanerCommands,
  ...offloadingCommands,
  ...protocolNodeCommands,
  // The command `advance` only serves to move machine time forward. The entry's timestamp has already done that.
  advance: () => {},
}

export function applyNodeCommand(
  context: ApplyContext,
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
): void {
  const fields = readFields(bytes, view, at, length)
  const type = fields?.type
  if (fields === undefined || typeof type !== 'string' || !Object.hasOwn(commands, type)) return
  commands[type as NodeCommand['type']](context, fields)
}

type BootFields = Fields & { readonly node: string; readonly bootId: number }
type RequesterFields = BootFields & {
  readonly nonce: number
  readonly connection: number
  readonly user: string
  readonly trusted: boolean
}

function requestAttachment(
  context: ApplyContext,
  fields: Fields,
  request: (context: ApplyContext, requester: RequesterFields) => AttachRejection | undefined,
) {
  if (!isBoot(fields) || !isCount(fields.nonce)) return
  const { node, bootId, nonce } = fields
  const user = context.state.rules.hasUsers ? (fields.user ?? '') : ''
  const requester = { ...fields, user, trusted: context.state.rules.hasTrustRules && fields.trusted === true }
  const rejection = !isUser(context.state, user)
    ? invalid('the user has no valid name')
    : isRequester(requester)
      ? request(context, requester)
      : invalid('the connection is not a number')
  if (rejection !== undefined) context.effects.push({ type: 'attachRefused', node, bootId, nonce, ...rejection })
}

function open(context: ApplyContext, requester: RequesterFields): AttachRejection | undefined {
  const { name, leaseMs, detachGraceMs } = requester
  if (typeof name !== 'string' || name.length > limits.nameBytesMax) {
    return invalid(`the name is longer than ${limits.nameBytesMax} characters`)
  }
  if (!isDelay(leaseMs) || !isDelay(detachGraceMs)) {
    return invalid(`lease and grace are not from 0 to ${limits.delayMsMax} milliseconds`)
  }
  const isLocal = context.state.rules.knowsLocalSessions && requester.isLocal === true
  const protocol = context.state.rules.mergesDefaults && isProtocolTag(requester.protocol) ? requester.protocol : ''
  const identity = context.state.rules.hasIdentityQuotas ? (requester.identity ?? '') : ''
  if (typeof identity !== 'string' || identity.length > limits.nameBytesMax) return invalid('the identity is invalid')
  return openSession(context, requester, { name, leaseMs, detachGraceMs, isLocal, protocol, identity })
}

function attach(context: ApplyContext, requester: RequesterFields): AttachRejection | undefined {
  const held = heldDeliveries(requester.held)
  if (!isCount(requester.session) || held === undefined)
    return invalid('the session or the held deliveries make no sense')
  return attachSession(context, requester, requester.session, held)
}

function detach(context: ApplyContext, fields: Fields): void {
  const session = isCount(fields.session) ? context.state.sessions.get(fields.session) : undefined
  if (session === undefined || currentAttachment(session)?.epoch !== fields.epoch) return
  const hasCrashed = session.isLocal && fields.isNodeDown === true
  detachSession(context, session, hasCrashed ? 'nodeLost' : 'socketClosed')
  if (fields.isSilent === true) keepClaimed(context.state, session)
  if (session.isTrusted && fields.isRevoked === true) returnAllBut(context.state, session, [], {})
  if (!hasCrashed) return
  endGrace(context.state, session)
  noteDisruption(context.state)
}

function nodeStarted(context: ApplyContext, fields: Fields): void {
  if (!isBoot(fields)) return
  const { node, bootId } = fields
  if (!startBoot(context, node, bootId)) context.effects.push({ type: 'bootRefused', node, bootId })
  else noteDisruption(context.state)
}

function nodeSilent({ state }: ApplyContext, fields: Fields): void {
  if (isBoot(fields) && state.boots.get(fields.node)?.bootId === fields.bootId) excuseBacklogs(state, fields.node)
}

function nodeLost(context: ApplyContext, fields: Fields): void {
  if (!isBoot(fields)) return
  loseBoot(context, fields.node, fields.bootId)
  noteDisruption(context.state)
}

function advertise({ state }: ApplyContext, fields: Fields): void {
  const { protocol, address } = fields
  if (!state.rules.hasStreams || !isBoot(fields) || !isName(protocol) || !(address === '' || isName(address))) return
  const { node, bootId } = fields
  const boot = state.boots.get(node)
  if (boot?.bootId !== bootId) return
  // The command shows that the node is alive, so clear the flag that marks its boot as lost.
  boot.lost = false
  state.endpoints.advertise({ protocol, node, bootId, address })
}

function memoryMeasured({ state }: ApplyContext, fields: Fields): void {
  const level = memoryLevels.find((each) => each === fields.level)
  if (!state.rules.hasMemoryAlarm || level === undefined || !isBoot(fields)) return
  const boot = state.boots.get(fields.node)
  if (boot?.bootId !== fields.bootId) return
  // The report shows that the node is alive. Clear `lost`, so that the node can be marked as lost again later, which
  // ends its memory alarm.
  if (level !== 'none') boot.lost = false
  if (state.rules.hasLongAttempts && isCount(fields.heapBytes)) boot.heapBytes = fields.heapBytes
  setMemoryLevel(state, fields.node, level)
}

function topicsScanned(context: ApplyContext, { queue, revision, partition, first, end, unmatched }: Fields): void {
  const group = isCount(queue) && context.state.rules.countsMatchingMessages && context.state.groups.get(queue)
  if (!group || !isCount(partition) || !isCount(first) || !isCount(end)) return
  context.markBackfillDue(group)
  const isCurrent = revision === group.cursor.revision && end <= (group.stream.partitions[partition]?.stable ?? -1)
  if (isCurrent && areSpansWithin(unmatched, first, end)) recordScan(context, group, partition, [first, end], unmatched)
}

function areSpansWithin(value: unknown, first: number, end: number): value is Span[] {
  if (!Array.isArray(value) || value.length > UNMATCHED_SPANS_PER_GROUP_MAX) return false
  if (!value.every((span) => Array.isArray(span) && span.length === 2)) return false
  const bounds = [first, ...value.flat(), end]
  return bounds.every((bound, i) => isCount(bound) && (i === 0 || bound >= bounds[i - 1]))
}

function heldDeliveries(value: Value): HeldDeliveries[] | undefined {
  if (!Array.isArray(value)) return undefined
  const held: HeldDeliveries[] = []
  for (const item of value as readonly Value[]) {
    if (!isObject(item) || !isCount(item.consumer) || !Array.isArray(item.runs)) return undefined
    if (!item.runs.every(isRange)) return undefined
    held.push({ consumer: item.consumer, runs: item.runs })
  }
  return held
}

function isBoot(fields: Fields): fields is BootFields {
  return isName(fields.node) && isCount(fields.bootId)
}

function isRequester(fields: BootFields): fields is RequesterFields {
  return isCount(fields.nonce) && isCount(fields.connection)
}

function isUser(state: State, value: Value): value is string {
  return value === '' || (typeof value === 'string' && principalProblem(state, value) === undefined)
}

function invalid(message: string): AttachRejection {
  return { code: 'Validation', message }
}
