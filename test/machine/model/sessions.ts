/** Sessions and nodes of the reference model: attachments, grace periods and leases. */

import type { Attachment, Effect } from '../../../node/machine/index.ts'
import type { HeldDeliveries } from '../../../wire/frames/session.ts'
import type { TestFrame } from '../support/frames.ts'
import { disrupt, hear } from './consumer-groups.ts'
import { readClocks } from './downtime.ts'
import { setAlarm } from './memory.ts'
import { nameOf } from './principals.ts'
import { deleteQueue, endConsumer } from './queues.ts'
import { attachedAs, excessOf } from './quotas.ts'
import { expire, requeue } from './settlement.ts'
import type { ModelQueue, ModelSession, ModelState } from './state.ts'

type NodeFrame = Extract<TestFrame, { kind: 'node' }>['command']

/** The backlogs of customers' private queues, which slow-consumers.ts notes. */
export const backlogs = new WeakMap<ModelQueue, { ms: number; end: number }>()

export function applyNodeCommand(model: ModelState, command: NodeFrame): void {
  switch (command.type) {
    case 'openSession':
    case 'attach':
      return requestAttachment(model, command)
    case 'detach': {
      const session = model.sessions.find((each) => each.id === command.session)
      if (session?.to === undefined || session.to.epoch !== command.epoch) return
      const hasCrashed = session.isLocal && command.isNodeDown
      detach(model, session, hasCrashed ? 'nodeLost' : 'socketClosed')
      for (const { state } of command.isSilent ? model.openOfSession(session) : []) {
        state.isKept ||= state.delivery <= (state.consumer.claimedUpTo ?? 0)
      }
      if (session.isTrusted && command.isRevoked) {
        for (const message of model.openOfSession(session)) requeue(model, message, 'returned')
      }
      if (!hasCrashed) return
      disrupt(model)
      return endGrace(model, session)
    }
    case 'nodeStarted': {
      const { node, bootId } = command
      if (isPreviousNode(model, node, bootId)) model.expected.push({ type: 'bootRefused', node, bootId })
      else {
        startBoot(model, node, bootId)
        disrupt(model)
      }
      return
    }
    case 'advertise': {
      const boot = model.boots.find((each) => each.node === command.node && each.bootId === command.bootId)
      if (boot !== undefined && model.machineVersion >= 5) boot.lost = false
      return
    }
    case 'memoryMeasured': {
      const boot = model.boots.find((each) => each.node === command.node && each.bootId === command.bootId)
      if (boot === undefined || model.machineVersion < 7) return
      if (command.level !== 'none') boot.lost = false
      return setAlarm(model, command.node, command.level !== 'none')
    }
    // The model adopts the machine's count of unmatched messages after each entry.
    case 'topicsScanned':
      if (model.machineVersion >= 6 && model.queues.some(({ id, group }) => id === command.queue && group))
        model.fedGroups.add(command.queue)
      return
    case 'clocksRead':
      return readClocks(model, command)
    case 'membersHeard':
      return hear(model, command.members)
    case 'nodeSilent':
      return excuseBacklogs(model, command.node, command.bootId)
    case 'nodeLost': {
      disrupt(model)
      const boot = model.boots.find((each) => each.node === command.node && each.bootId === command.bootId)
      if (boot === undefined) return
      if (!boot.lost) setAlarm(model, command.node, false)
      boot.lost = true
      detachAll(model, (to) => to.node === command.node && to.bootId === command.bootId)
      return
    }
    case 'advance':
      return
  }
}

function excuseBacklogs(model: ModelState, node: string, bootId: number): void {
  for (const queue of model.queues) {
    const [backlog, to] = [backlogs.get(queue), queue.owner?.to]
    if (backlog !== undefined && to?.node === node && to.bootId === bootId) backlog.ms = model.timeMs + 15_000
  }
}

function requestAttachment(model: ModelState, command: Extract<NodeFrame, { type: 'openSession' | 'attach' }>): void {
  const { node, bootId, nonce, connection } = command
  const reject = (code: 'SessionLost' | 'Precondition' | 'LimitExceeded', message: string) => {
    model.expected.push({ type: 'attachRefused', node, bootId, nonce, code, message })
  }
  const isSame = ({ connection: latest, to }: ModelSession) =>
    connection === latest && to?.node === node && to.bootId === bootId
  const user = userOf(model, command)
  const given = command.type === 'openSession' && model.machineVersion >= 10 ? command.identity : undefined
  const { identity } = (command.type === 'attach' && model.sessions.find(({ id }) => id === command.session)) || {
    identity: given,
  }
  const quotas = model.users.find(({ name }) => name === nameOf(user))?.quotas ?? {}
  const isUserAtQuota = excessOf(model, user, 'connections') !== undefined
  const servesHttp = (each: { isLocal?: boolean; protocol?: string | undefined } = {}) =>
    each.isLocal === true && !/^[a-z0-9]{1,31}$/.test(each.protocol ?? '')
  const attached = attachedAs(model, { user, identity })
  const returning = command.type === 'attach' ? model.sessions.find(({ id }) => id === command.session) : undefined
  const isIdentityAtQuota =
    !servesHttp(command.type === 'attach' ? returning : command) &&
    attached.filter((each) => !servesHttp(each)).length >= (quotas.connectionsPerIdentity ?? Number.POSITIVE_INFINITY)
  const queuesOf = (owners: ModelSession[]) => model.queues.filter(({ owner }) => owners.includes(owner!)).length
  const [own, others] = [returning ? queuesOf([returning]) : 0, queuesOf(attached)]
  const lacksRoom =
    own > 0 && others > 0 && own + others > (quotas.privateQueuesPerIdentity ?? Number.POSITIVE_INFINITY)
  const isAtQuota = isUserAtQuota || isIdentityAtQuota || lacksRoom
  const rejectExcess = () => {
    const what = isUserAtQuota
      ? `${quotas.connections} for connections`
      : isIdentityAtQuota
        ? `${quotas.connectionsPerIdentity} for connections per identity`
        : `${quotas.privateQueuesPerIdentity} for private queues per identity`
    reject('LimitExceeded', `the user '${nameOf(user)}' would exceed its quota of ${what}`)
  }
  let session: ModelSession | undefined
  if (command.type === 'attach') {
    session = model.sessions.find((each) => each.id === command.session && each.user === userOf(model, command))
    if (session === undefined) return reject('SessionLost', 'the session expired or never existed')
    if (isSame(session)) return notifyAttached(model, session, nonce, connection)
    if (connection <= session.connection) {
      return reject('Precondition', `connection ${session.connection} of the session is the latest`)
    }
    if (isAtQuota && session.to === undefined) return rejectExcess()
  }
  if (isPreviousNode(model, node, bootId)) {
    const latest = model.boots.find((each) => each.node === node)!.bootId
    return reject('Precondition', `boot ${latest} of the node is the latest`)
  }
  const opening = `${node} ${bootId} ${nonce}`
  const opened = command.type === 'openSession' ? model.openings.get(opening) : undefined
  if (opened !== undefined) {
    session = model.sessions.find((each) => each.id === opened)
    if (session === undefined) return reject('SessionLost', 'the session expired or never existed')
    if (isSame(session)) return notifyAttached(model, session, nonce, connection)
    return reject('Precondition', `connection ${session.connection} of the session is the latest`)
  }
  if (isAtQuota && session === undefined) {
    rejectExcess()
    return startBoot(model, node, bootId)
  }
  const isOfFormerBoot = session?.to?.node === node && session.to.bootId !== bootId
  if (session !== undefined) detach(model, session, isOfFormerBoot ? 'nodeLost' : 'moved')
  if (session === undefined) session = openSession(model, command as never)
  if (command.type === 'attach') returnAllBut(model, session, command.held)
  for (const consumer of model.consumers) if (consumer.session === session) consumer.isSuspended = false
  session.connection = connection
  session.identity = identity
  session.isTrusted = model.machineVersion >= 9 && command.trusted === true
  session.to = { session: session.id, node, bootId, epoch: model.generatedId() }
  notifyAttached(model, session, nonce, connection)
  startBoot(model, node, bootId)
  model.boots.find((each) => each.node === node)!.lost = false
  if (command.type === 'openSession') model.openings.set(opening, session.id)
}

/** Requeues, without a failure, the deliveries that a reconnected client does not hold. */
function returnAllBut(model: ModelState, session: ModelSession, held: readonly HeldDeliveries[]): void {
  const isHeld = (consumer: number, delivery: number) =>
    held
      .filter((each) => each.consumer === consumer)
      .some(({ runs }) => runs.some(([first, count]) => delivery >= first && delivery < first + count))
  for (const message of model.openOfSession(session)) {
    const { consumer, delivery } = message.state
    if (!isHeld(consumer.id, delivery)) requeue(model, message, 'returned')
  }
  for (const consumer of model.consumers.filter((each) => each.session === session && each.served)) {
    if (!held.some((each) => each.consumer === consumer.id && each.runs.length > 0)) endConsumer(model, consumer)
  }
}

/** Older rules know no users. */
function userOf(model: ModelState, { user = '' }: { readonly user?: string }): string {
  return model.machineVersion < 4 ? '' : user
}

function openSession(model: ModelState, command: Extract<NodeFrame, { type: 'openSession' }>): ModelSession {
  const { leaseMs, detachGraceMs, connection } = command
  const session: ModelSession = {
    id: model.generatedId(),
    user: userOf(model, command),
    leaseMs,
    detachGraceMs,
    protocol: model.machineVersion >= 6 ? command.protocol : undefined,
    isLocal: model.machineVersion >= 5 && command.isLocal === true,
    connection,
    to: undefined,
    detachedAtMs: 0,
    graceOver: false,
    leaseEndMs: 0,
    lastSequence: 0,
    seen: 0,
    outcomes: new Map(),
    channelLimits: new Map(),
  }
  model.sessions.push(session)
  return session
}

function notifyAttached(model: ModelState, session: ModelSession, nonce: number, connection: number): void {
  model.expected.push({
    type: 'attached',
    to: session.to!,
    nonce,
    connection,
    lastSequence: session.lastSequence,
    outcomes: [...session.outcomes.values()],
    consumers: model.consumers.filter((each) => each.session === session).map((each) => each.id),
  })
}

function isPreviousNode(model: ModelState, node: string, bootId: number): boolean {
  return model.boots.some((each) => each.node === node && each.bootId > bootId)
}

function startBoot(model: ModelState, node: string, bootId: number): void {
  if (model.boots.some((each) => each.node === node && each.bootId === bootId)) return
  model.boots = model.boots.filter((each) => each.node !== node)
  model.boots.push({ node, bootId, lost: false })
  detachAll(model, (to) => to.node === node && to.bootId < bootId)
}

function detachAll(model: ModelState, which: (to: Attachment) => boolean): void {
  const detached = model.sessions.filter(({ to }) => to !== undefined && which(to))
  for (const session of detached.sort((a, b) => a.to!.epoch - b.to!.epoch)) detach(model, session, 'nodeLost')
}

function detach(
  model: ModelState,
  session: ModelSession,
  reason: Extract<Effect, { type: 'detached' }>['reason'],
): void {
  if (session.to === undefined) return
  model.expected.push({ type: 'detached', to: session.to, reason })
  session.to = undefined
  session.detachedAtMs = model.timeMs
  session.leaseEndMs = model.timeMs + session.leaseMs
  session.graceOver = false
}

/** Ends the grace period of a detached session. Only kept deliveries stay in flight. */
export function endGrace(model: ModelState, session: ModelSession): void {
  session.graceOver = true
  for (const message of model.openOfSession(session)) {
    const { isKept, deadlineMs } = message.state
    if (!isKept || deadlineMs <= model.timeMs) requeue(model, message, 'clientCrashed')
  }
}

/** The lease of a detached session lasts until the last deadline of what it keeps. */
export function endLease(model: ModelState, session: ModelSession): void {
  const kept = model.openOfSession(session).filter(({ state }) => state.isKept)
  session.leaseEndMs = Math.max(...kept.map(({ state }) => state.deadlineMs), 0)
  if (session.leaseEndMs > model.timeMs) return
  for (const message of kept) requeue(model, message, 'expired')
  close(model, session, 'expired')
}

export function close(model: ModelState, session: ModelSession, reason: 'closed' | 'expired' | 'slowConsumer'): void {
  detach(model, session, reason)
  model.sessions = model.sessions.filter((each) => each !== session)
  model.listeners = model.listeners.filter((each) => each.session !== session)
  const why = () => (reason === 'expired' ? 'clientCrashed' : 'returned')
  for (const consumer of model.consumers.filter((each) => each.session === session)) endConsumer(model, consumer, why)
  for (const queue of model.queues.filter((each) => each.owner === session)) {
    // The queues of an expired session are deleted after the other timers of that instant have run.
    for (const message of reason === 'expired' ? model.waitingIn(queue, 'ready') : []) {
      if (model.expiryOf(message) <= model.timeMs) expire(model, message)
    }
    deleteQueue(model, queue)
  }
}
