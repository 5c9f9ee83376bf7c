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
import { normalizeRuns, type Run } from '../base/ranges.ts'
import { stepDown } from '../delivery/dispatch.ts'
import { unsuspend } from '../delivery/suspension.ts'
import { forgetHeard, stopListening } from '../routing/responders.ts'
import type { Step } from '../state/apply-context.ts'
import { leaveTurns } from '../state/consumer-ring.ts'
import type { Effect } from '../state/effect.ts'
import { quotaRejection } from '../state/quotas.ts'
import { BootState, inForce, Session, type State } from '../state/state.ts'
import { endConsumer, type Loss, startReturn } from './consumers.ts'
import { deleteQueue } from './queues.ts'
import { standingOf } from './resume.ts'

export type DetachReason = Extract<Effect, { type: 'detached' }>['reason']
/** Why a session was not attached. */
export interface Refusal {
  readonly code: Extract<Effect, { type: 'attachRefused' }>['code']
  readonly message: string
}

const lost: Refusal = { code: 'SessionLost', message: 'the session expired or never existed' }

/** The node, boot and connection that request an attachment. */
interface Asker {
  readonly node: string
  readonly bootId: number
  readonly nonce: number
  readonly connection: number
  /** Empty: no user of the cluster. */
  readonly user: string
}

/** Creates and attaches a session. A repeated nonce gets the same session, while that connection is still attached. */
export function openSession(
  step: Step,
  asker: Asker,
  options: Pick<Session, 'name' | 'leaseMs' | 'detachGraceMs' | 'isLocal'>,
): Refusal | undefined {
  const { state } = step
  const boot = bootFor(step, asker.node, asker.bootId)
  if (!(boot instanceof BootState)) return boot
  const opened = boot.openings.get(asker.nonce)
  if (opened !== undefined) return repeatOpening(step, opened, asker)
  if (state.sessions.size >= limits.sessionsMax) {
    return { code: 'LimitExceeded', message: `there are ${limits.sessionsMax} sessions already` }
  }
  const excess = quotaRejection(state, asker.user, 'connections')
  if (excess !== undefined) return excess
  const { name, leaseMs, detachGraceMs } = options
  const session = new Session(step.mint(), name, leaseMs, detachGraceMs, asker.connection, asker.user)
  session.isLocal = options.isLocal
  state.sessions.set(session.id, session)
  rememberOpening(boot, asker.nonce, session.id)
  attachTo(step, session, boot)
  tellAttached(step, session, asker)
  return undefined
}

/** Handles a duplicate of a command that took effect. The requester was answered then, so a rejection is harmless. */
function repeatOpening(step: Step, opened: number, asker: Asker): Refusal | undefined {
  const session = step.state.sessions.get(opened)
  if (session === undefined) return lost
  const current = inForce(session)
  const isSame =
    asker.connection === session.connection && current?.node === asker.node && current.bootId === asker.bootId
  if (!isSame) return supersededBy(session)
  tellAttached(step, session, asker)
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
 * A repeated connection number gets the same epoch again while that epoch is current. A lower number is rejected. So is
 * a number whose attachment has ended, since only a duplicate of its command can still arrive.
 */
export function attachSession(
  step: Step,
  asker: Asker,
  sessionId: number,
  held: readonly HeldDeliveries[],
): Refusal | undefined {
  const { state } = step
  const session = state.sessions.get(sessionId)
  // The reply does not reveal whether another user has a session with this id.
  if (session === undefined || session.user !== asker.user) return lost
  const current = inForce(session)
  if (current !== undefined && asker.connection === session.connection) {
    if (current.node !== asker.node || current.bootId !== asker.bootId) return supersededBy(session)
    tellAttached(step, session, asker)
    return undefined
  }
  if (asker.connection <= session.connection) return supersededBy(session)
  // A session that moves to another node stays one connection.
  const excess = session.attached === undefined ? quotaRejection(state, asker.user, 'connections') : undefined
  if (excess !== undefined) return excess
  const boot = bootFor(step, asker.node, asker.bootId)
  if (!(boot instanceof BootState)) return boot
  // A new boot of the session's node may just have invalidated the attachment. The reason is then 'nodeLost'.
  if (session.attached !== undefined) detachSession(step, session, 'moved')
  session.connection = asker.connection
  attachTo(step, session, boot)
  returnAllBut(state, session, held, {})
  for (const consumer of session.consumers.values()) {
    // None of the receive's messages reached the client, which starts a new receive.
    if (consumer.served && consumer.held?.length === 0) endConsumer(state, consumer)
    // The notice of a suspension may have been lost with the former connection.
    else unsuspend(state, consumer)
  }
  tellAttached(step, session, asker)
  return undefined
}

function supersededBy(session: Session): Refusal {
  return { code: 'Precondition', message: `connection ${session.connection} of the session is the latest` }
}

/**
 * Starts the session's lease and grace period. If its boot has ended, they count from then, and the reason is
 * 'nodeLost'.
 */
export function detachSession(step: Step, session: Session, reason: DetachReason): void {
  const { state } = step
  const { attached } = session
  if (attached === undefined) return
  const isVoid = inForce(session) === undefined
  const sinceMs = isVoid ? attached.boot.voidAtMs : state.timeMs
  attached.boot.sessions.delete(session)
  session.attached = undefined
  state.users.connections.add(session.user, -1)
  for (const consumer of session.consumers.values()) {
    leaveTurns(consumer)
    stepDown(state, consumer)
  }
  if (session.listeners.size > 0) forgetHeard(state)
  state.timers.set(session.lease, sinceMs + session.leaseMs)
  state.timers.set(session.grace, sinceMs + session.detachGraceMs)
  step.effects.push({ type: 'detached', to: attached.to, reason: isVoid ? 'nodeLost' : reason })
}

/**
 * Ends the grace period of a detached session: requeues its unacked deliveries, except those that the client asked to
 * keep.
 */
export function endGrace(state: State, session: Session): void {
  state.timers.stop(session.grace)
  returnAllBut(state, session, keptDeliveries(state, session), { isDeath: true })
}

/** The deliveries that the client has asked to keep in any case, as long as their time is not over. */
function keptDeliveries({ timeMs }: State, session: Session): HeldDeliveries[] {
  const all: HeldDeliveries[] = []
  for (const { id, kept, open } of session.consumers.values()) {
    const runs: Run[] = []
    for (const delivery of kept) if (open.deadlineAt(open.lowerBound(delivery)) > timeMs) runs.push([delivery, 1])
    if (runs.length > 0) all.push({ consumer: id, runs })
  }
  return all
}

/** The time until which the client has asked to keep a delivery, if that is still to come. */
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
export function closeSession(step: Step, session: Session, reason: DetachReason): number {
  const { state } = step
  const touched = 1 + session.consumers.size + session.listeners.size
  state.walked += touched
  detachSession(step, session, reason)
  state.timers.stop(session.lease)
  state.timers.stop(session.grace)
  state.sessions.delete(session.id)
  state.outcomes -= session.outcomes.size
  session.outcomes.clear()
  const isDeath = reason === 'expired'
  for (const consumer of session.consumers.values()) endConsumer(state, consumer, { isDeath })
  for (const listening of session.listeners.values()) stopListening(state, listening)
  if (session.exclusiveQueues.size > 0) state.work.push({ type: 'deleteExclusive', about: session })
  return touched
}

/** Deletes one exclusive queue of an ended session. False when there is none left. */
export function deleteNextExclusive(state: State, session: Session): boolean {
  for (const queue of session.exclusiveQueues) {
    deleteQueue(state, queue)
    return session.exclusiveQueues.size > 0
  }
  return false
}

/**
 * Starts a new boot of the node, which ends the previous one. False if a later one is known, or there are too many
 * nodes.
 */
export function startBoot(step: Step, node: string, bootId: number): boolean {
  return bootFor(step, node, bootId) instanceof BootState
}

/** The leader has lost contact with this boot. Later attachments to it are valid, since they prove that it is alive. */
export function loseBoot(step: Step, node: string, bootId: number): void {
  const boot = step.state.boots.get(node)
  if (boot === undefined || boot.bootId !== bootId || boot.lost) return
  boot.lost = true
  voidAttachments(step, boot, step.mint())
}

/** Detaches the next session of a boot whose attachments are void. False when there is none left. */
export function detachNext(step: Step, boot: BootState): boolean {
  for (const session of boot.sessions) {
    if (inForce(session) !== undefined) return false
    detachSession(step, session, 'nodeLost')
    return boot.sessions.size > 0
  }
  return false
}

function voidAttachments(step: Step, boot: BootState, below: number): void {
  boot.voidBelow = below
  boot.voidAtMs = step.state.timeMs
  if (boot.sessions.size === 0) return
  forgetHeard(step.state)
  step.state.work.push({ type: 'detachBoot', about: boot })
}

/** Returns the node's latest boot. A higher boot id creates a new one. */
function bootFor(step: Step, node: string, bootId: number): BootState | Refusal {
  const { boots } = step.state
  const latest = boots.get(node)
  if (latest?.bootId === bootId) return latest
  if (latest !== undefined && bootId < latest.bootId) {
    return { code: 'Precondition', message: `boot ${latest.bootId} of the node is the latest` }
  }
  if (latest === undefined && boots.size >= NODES_MAX) {
    return { code: 'LimitExceeded', message: `${NODES_MAX} nodes are known already` }
  }
  if (latest !== undefined) voidAttachments(step, latest, Number.POSITIVE_INFINITY)
  const boot = new BootState(node, bootId)
  boots.set(node, boot)
  return boot
}

function attachTo(step: Step, session: Session, boot: BootState): void {
  const { state } = step
  const to = { session: session.id, node: boot.node, bootId: boot.bootId, epoch: step.mint() }
  session.attached = { to, boot }
  state.users.connections.add(session.user, 1)
  boot.lost = false
  boot.sessions.add(session)
  state.timers.stop(session.lease)
  state.timers.stop(session.grace)
  if (session.listeners.size > 0) forgetHeard(state)
}

function returnAllBut(state: State, session: Session, held: readonly HeldDeliveries[], loss: Loss): void {
  const heldBy = new Map<number, Run[]>()
  for (const { consumer, runs } of held) {
    const known = heldBy.get(consumer) ?? []
    heldBy.set(consumer, known)
    for (const run of runs) known.push(run)
  }
  for (const consumer of session.consumers.values()) {
    if (!consumer.queue.deleted) {
      startReturn(state, consumer, normalizeRuns(heldBy.get(consumer.id) ?? []), loss)
    }
  }
}

function tellAttached(step: Step, session: Session, asker: Asker): void {
  const { nonce, connection } = asker
  step.effects.push({ type: 'attached', to: inForce(session)!, nonce, connection, ...standingOf(session) })
}
