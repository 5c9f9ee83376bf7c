/**
 * Sessions and their attachments. A log entry creates a session. It is attached to one boot of one node at a time,
 * under an epoch that increases with each attachment. Without a connection it lasts until its lease expires.
 *
 * When a boot ends, all its attachments become invalid in the same entry (`BootState.voidBelow`). Detaching the
 * sessions one by one is deferred work, and their timers count from the entry that ended the boot.
 */

import type { HeldDeliveries } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import { NODES_MAX, OPENINGS_REMEMBERED_MAX } from '../base/constants.ts'
import { normalizeRanges, type Range } from '../base/ranges.ts'
import { releaseRole } from '../delivery/dispatch.ts'
import { unsuspend } from '../delivery/suspension.ts'
import { clearListenerCache, stopListening } from '../routing/responders.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { leaveRing } from '../state/consumer-ring.ts'
import type { Effect } from '../state/effect.ts'
import { identityRejection, privateQueueRejection, quotaRejection, sessionRejection } from '../state/quotas.ts'
import { BootState, currentAttachment, Session, type State } from '../state/state.ts'
import { unblockPop } from './blocked-pops.ts'
import { endConsumer, type Loss, startReturn } from './consumers.ts'
import { setMemoryLevel } from './memory-alarm.ts'
import { deleteQueue } from './queues.ts'
import { resumeStateOf } from './resume.ts'

export type DetachReason = Extract<Effect, { type: 'detached' }>['reason']
export interface AttachRejection {
  readonly code: Extract<Effect, { type: 'attachRefused' }>['code']
  readonly message: string
}

const lost: AttachRejection = { code: 'SessionLost', message: 'the session expired or never existed' }

interface Requester {
  readonly node: string
  readonly bootId: number
  readonly nonce: number
  readonly connection: number
  /** The principal that the client has logged in as. Empty if it is no user of the cluster. */
  readonly user: string
  /** True if the client has logged in with an identity that the user trusts. */
  readonly trusted: boolean
}

/**
 * Creates a session and attaches it. A node may send this command twice, with the same nonce. The duplicate returns the
 * same session, provided that the session is still attached to the same connection.
 */
export function openSession(
  context: ApplyContext,
  requester: Requester,
  options: Pick<Session, 'name' | 'leaseMs' | 'detachGraceMs' | 'isLocal' | 'protocol' | 'identity'>,
): AttachRejection | undefined {
  const { state } = context
  const boot = bootFor(context, requester.node, requester.bootId)
  if (!(boot instanceof BootState)) return boot
  const opened = boot.openings.get(requester.nonce)
  if (opened !== undefined) return repeatOpening(context, opened, requester)
  if (state.sessions.size >= limits.sessionsMax) {
    return { code: 'LimitExceeded', message: `there are ${limits.sessionsMax} sessions already` }
  }
  if (state.sessions.size >= state.memory.sessionsMax) return state.memory.rejection
  const excess =
    sessionRejection(state, requester.user) ?? identityRejection(state, { ...options, user: requester.user }, true)
  if (excess !== undefined) return excess
  const { name, leaseMs, detachGraceMs } = options
  const session = new Session(context.generateId(), name, leaseMs, detachGraceMs, requester.connection, requester.user)
  session.isLocal = options.isLocal
  session.isTrusted = requester.trusted
  session.protocol = options.protocol
  session.identity = options.identity
  state.sessions.set(session.id, session)
  state.users.sessions.add(session.user, 1)
  state.users.identities.add(session)
  rememberOpening(boot, requester.nonce, session.id)
  attachTo(context, session, boot)
  notifyAttached(context, session, requester)
  return undefined
}

/** The client got its answer the first time, so it does no harm if the duplicate is rejected. */
function repeatOpening(context: ApplyContext, opened: number, requester: Requester): AttachRejection | undefined {
  const session = context.state.sessions.get(opened)
  if (session === undefined) return lost
  const current = currentAttachment(session)
  const isSame =
    requester.connection === session.connection &&
    current?.node === requester.node &&
    current.bootId === requester.bootId
  if (!isSame) return supersededBy(session)
  notifyAttached(context, session, requester)
  return undefined
}

function rememberOpening(boot: BootState, nonce: number, session: number): void {
  boot.openings.set(nonce, session)
  if (boot.openings.size <= OPENINGS_REMEMBERED_MAX) return
  for (const oldest of boot.openings.keys()) {
    boot.openings.delete(oldest)
    return
  }
}

/**
 * Attaches an existing session to a new connection, and requeues the deliveries that the client no longer holds.
 *
 * The client numbers its connections. If the command repeats the number of the current connection, it gets the same
 * epoch again. A lower number is rejected. The number of a connection that has ended is rejected too, since that
 * command can only be a late duplicate.
 */
export function attachSession(
  context: ApplyContext,
  requester: Requester,
  sessionId: number,
  held: readonly HeldDeliveries[],
): AttachRejection | undefined {
  const { state } = context
  const session = state.sessions.get(sessionId)
  // The reply does not reveal whether another user has a session with this id.
  if (session === undefined || session.user !== requester.user) return lost
  const current = currentAttachment(session)
  if (current !== undefined && requester.connection === session.connection) {
    if (current.node !== requester.node || current.bootId !== requester.bootId) return supersededBy(session)
    notifyAttached(context, session, requester)
    return undefined
  }
  if (requester.connection <= session.connection) return supersededBy(session)
  // A session that moves to another node still counts as one connection, so only a detached one is checked against the
  // quota.
  const excess =
    session.attached === undefined
      ? (quotaRejection(state, requester.user, 'connections') ??
        identityRejection(state, session, false) ??
        privateQueueRejection(state, session, true))
      : undefined
  if (excess !== undefined) return excess
  const boot = bootFor(context, requester.node, requester.bootId)
  if (!(boot instanceof BootState)) return boot
  // End the previous attachment. If this command has just revealed a new boot of the session's node, `detachSession`
  // reports the reason 'nodeLost' instead of 'moved'.
  if (session.attached !== undefined) detachSession(context, session, 'moved')
  session.connection = requester.connection
  session.isTrusted = requester.trusted
  attachTo(context, session, boot)
  returnAllBut(state, session, held, {})
  for (const consumer of session.consumers.values()) {
    // End a completed receive call if the reconnected client holds none of its messages. The client will call again.
    if (consumer.served && consumer.held?.length === 0) endConsumer(state, consumer)
    // Resume a suspended consumer. A client that missed the notice of the suspension would never ask to resume.
    else unsuspend(state, consumer)
  }
  notifyAttached(context, session, requester)
  return undefined
}

function supersededBy(session: Session): AttachRejection {
  return { code: 'Precondition', message: `connection ${session.connection} of the session is the latest` }
}

/**
 * Detaches the session from its connection, and starts its lease and grace period. If its node's boot has ended or was
 * lost, both count from that moment, and the reason is 'nodeLost'.
 */
export function detachSession(context: ApplyContext, session: Session, reason: DetachReason): void {
  const { state } = context
  const { attached } = session
  if (attached === undefined) return
  const isVoid = currentAttachment(session) === undefined
  const sinceMs = isVoid ? attached.boot.voidAtMs : state.timeMs
  attached.boot.sessions.delete(session)
  session.attached = undefined
  state.users.connections.add(session.user, -1)
  for (const consumer of session.consumers.values()) {
    leaveRing(consumer)
    releaseRole(state, consumer)
  }
  if (session.listeners.size > 0) clearListenerCache(state)
  state.timers.set(session.lease, sinceMs + session.leaseMs)
  state.timers.set(session.grace, sinceMs + session.detachGraceMs)
  context.effects.push({ type: 'detached', to: attached.to, reason: isVoid ? 'nodeLost' : reason })
}

/**
 * Called when a client has fallen silent. Its handlers may only be blocking its event loop, so the deliveries that it has
 * claimed stay in flight until their deadlines. Before machine version 10 no delivery is claimed.
 */
export function keepClaimed(state: State, session: Session): void {
  for (const { claimedUpTo, kept, open } of session.consumers.values()) {
    if (claimedUpTo === 0) continue
    state.workUnits += open.size
    for (let row = open.startRow; row < open.endRow && open.deliveryAt(row) <= claimedUpTo; row++) {
      if (open.isOpen(row)) kept.add(open.deliveryAt(row))
    }
  }
}

/**
 * Ends the grace period of a detached session: requeues its unacked deliveries as after a crash, except those that the
 * client has asked to keep across a disconnect.
 */
export function endGrace(state: State, session: Session): void {
  state.timers.stop(session.grace)
  returnAllBut(state, session, keptDeliveries(state, session), { isCrash: true })
}

/**
 * Returns the deliveries that the client has asked to keep while it is detached, and whose deadlines have not passed.
 */
function keptDeliveries({ timeMs }: State, session: Session): HeldDeliveries[] {
  const all: HeldDeliveries[] = []
  for (const { id, kept, open } of session.consumers.values()) {
    const ranges: Range[] = []
    for (const delivery of kept) if (open.deadlineAt(open.lowerBound(delivery)) > timeMs) ranges.push([delivery, 1])
    if (ranges.length > 0) all.push({ consumer: id, runs: ranges })
  }
  return all
}

/**
 * A client can ask to keep deliveries across a disconnect. Returns the machine time at which the last of these
 * deliveries times out, but at least the current time.
 */
export function keptUntilMs({ timeMs }: State, session: Session): number {
  let latestMs = timeMs
  for (const { kept, open } of session.consumers.values()) {
    for (const delivery of kept) latestMs = Math.max(latestMs, open.deadlineAt(open.lowerBound(delivery)))
  }
  return latestMs
}

/**
 * Ends the session with its consumers and listeners. Deferred work deletes its exclusive queues. Returns the work done.
 */
export function closeSession(context: ApplyContext, session: Session, reason: DetachReason): number {
  const { state } = context
  const work = 1 + session.consumers.size + session.listeners.size + unblockPop(state, session)
  state.workUnits += work
  detachSession(context, session, reason)
  state.timers.stop(session.lease)
  state.timers.stop(session.grace)
  state.sessions.delete(session.id)
  state.users.sessions.add(session.user, -1)
  state.users.identities.delete(session)
  state.outcomes -= session.outcomes.size
  session.outcomes.clear()
  const isCrash = reason === 'expired'
  for (const consumer of session.consumers.values()) endConsumer(state, consumer, { isCrash })
  for (const listening of session.listeners.values()) stopListening(state, listening)
  if (session.exclusiveQueues.size > 0) state.work.push({ type: 'deleteExclusive', about: session })
  return work
}

/** Deletes one exclusive queue of an ended session. Returns whether the session has further ones. */
export function deleteNextExclusive(state: State, session: Session): boolean {
  for (const queue of session.exclusiveQueues) {
    deleteQueue(state, queue)
    return session.exclusiveQueues.size > 0
  }
  return false
}

/**
 * Starts a new boot of the node, which ends the previous one. Returns false if a later boot is known, or there are too
 * many nodes.
 */
export function startBoot(context: ApplyContext, node: string, bootId: number): boolean {
  return bootFor(context, node, bootId) instanceof BootState
}

/**
 * Handles the leader's loss of contact with a node: the sessions attached to that boot count as disconnected. Sessions
 * may attach to the same boot later, since that proves that the node is alive.
 */
export function loseBoot(context: ApplyContext, node: string, bootId: number): void {
  const boot = context.state.boots.get(node)
  if (boot === undefined || boot.bootId !== bootId || boot.lost) return
  boot.lost = true
  setMemoryLevel(context.state, node, 'none')
  voidAttachments(context, boot, context.generateId())
}

/** Detaches one session from a boot that has ended or was lost. Returns false if no such session is left. */
export function detachNext(context: ApplyContext, boot: BootState): boolean {
  for (const session of boot.sessions) {
    if (currentAttachment(session) !== undefined) return false
    detachSession(context, session, 'nodeLost')
    return boot.sessions.size > 0
  }
  return false
}

function voidAttachments(context: ApplyContext, boot: BootState, below: number): void {
  boot.voidBelow = below
  boot.voidAtMs = context.state.timeMs
  if (boot.sessions.size === 0) return
  clearListenerCache(context.state)
  context.state.work.push({ type: 'detachBoot', about: boot })
}

/**
 * Returns the state of this boot of the node. A new, higher boot id replaces the previous boot and invalidates its
 * attachments. An older boot id is rejected, as is a new node beyond `NODES_MAX`.
 */
function bootFor(context: ApplyContext, node: string, bootId: number): BootState | AttachRejection {
  const { boots } = context.state
  const latest = boots.get(node)
  if (latest?.bootId === bootId) return latest
  if (latest !== undefined && bootId < latest.bootId) {
    return { code: 'Precondition', message: `boot ${latest.bootId} of the node is the latest` }
  }
  if (latest === undefined && boots.size >= NODES_MAX) {
    return { code: 'LimitExceeded', message: `${NODES_MAX} nodes are known already` }
  }
  if (latest !== undefined) voidAttachments(context, latest, Number.POSITIVE_INFINITY)
  // If the state has streams but no boots, it was just restored from a backup. Add the boot id to the streams' epochs,
  // so that two clusters restored from the same backup get different epochs.
  if (boots.size === 0) for (const stream of context.state.streams.values()) stream.epoch += bootId % 2 ** 48
  const boot = new BootState(node, bootId)
  boot.heapBytes = latest?.heapBytes ?? 0
  boots.set(node, boot)
  return boot
}

function attachTo(context: ApplyContext, session: Session, boot: BootState): void {
  const { state } = context
  const to = { session: session.id, node: boot.node, bootId: boot.bootId, epoch: context.generateId() }
  session.attached = { to, boot }
  state.users.connections.add(session.user, 1)
  boot.lost = false
  boot.sessions.add(session)
  state.timers.stop(session.lease)
  state.timers.stop(session.grace)
  if (session.listeners.size > 0) clearListenerCache(state)
}

export function returnAllBut(state: State, session: Session, held: readonly HeldDeliveries[], loss: Loss): void {
  const heldBy = new Map<number, Range[]>()
  for (const { consumer, runs: ranges } of held) {
    const known = heldBy.getOrInsert(consumer, [])
    for (const range of ranges) known.push(range)
  }
  for (const consumer of session.consumers.values()) {
    if (!consumer.queue.deleted) {
      startReturn(state, consumer, normalizeRanges(heldBy.get(consumer.id) ?? []), loss)
    }
  }
}

function notifyAttached(context: ApplyContext, session: Session, requester: Requester): void {
  const { nonce, connection } = requester
  context.effects.push({
    type: 'attached',
    to: currentAttachment(session)!,
    nonce,
    connection,
    ...resumeStateOf(session),
  })
}
