/** The commands of clients in random logs: a row for each, which draws its fields. */

import type { ControlCommand } from '../../../wire/frames/control.ts'
import { needsDeadline } from '../../../wire/frames/deletions.ts'
import { deathReasons } from '../../../wire/frames/deliver.ts'
import type { LimitName } from '../../../wire/model/cluster-limits.ts'
import { isFull } from '../model/capacity.ts'
import { limitUsageOf } from '../model/cluster-limits.ts'
import { groupsOf, unreadBy } from '../model/groups.ts'
import { type ModelCommand, type ModelMessage, NO_SESSION } from '../model/state.ts'
import { consumerGroupRows } from './consumer-groups.ts'
import { detachedRows } from './detached.ts'
import { consumerOf, type Draw, PATTERNS, PROTECTED, QUEUES, queueOf, type Rows, withoutUndefined } from './draws.ts'
import { exchangeRows } from './exchanges.ts'
import { drawUnread, groupRows } from './groups.ts'
import { policyRows } from './policies.ts'
import { scheduleRows } from './schedules.ts'
import { drawSettings } from './settings.ts'
import { streamRows } from './streams.ts'
import { userRows } from './users.ts'

const NAME_PATTERNS = ['a', 'a', '#', '*', 'b.*', 'b.#', 'b.c', '*.c', 'e', 'no good']

export const commandRows: Rows<ModelCommand> = {
  ...exchangeRows,
  ...userRows,
  ...policyRows,
  ...scheduleRows,
  ...streamRows,
  ...groupRows,
  ...consumerGroupRows,
  ...detachedRows,
  declareQueue: ({ random, model }) => {
    // Subscriptions make such queues for themselves.
    const own = random.maybe(0.15, 'sub.1', 'sub.2')
    const exclusive = own === undefined ? random.maybe(0.3, true, false) : true
    const queue = own ?? random.maybe(0.1, ...model.streams)?.name ?? random.pick(QUEUES)
    return { queue, durable: random.maybe(0.4, true, false), exclusive }
  },
  configureQueue: (draw) => {
    const { random, model } = draw
    const queue = queueOf(draw)
    const known = model.queueNamed(queue)
    const mustMatch = random.maybe(0.15, true, true, false)
    const same = mustMatch && random.chance(0.6) ? known?.settings : undefined
    const present = known?.settings.protocol ?? null
    const ifProtocol = random.maybe(0.15, present, present, null, { name: 'redis', values: {} })
    const settings = same ?? drawSettings(random, known === undefined ? 1 : 0.7)
    const names = ['deadLetter', 'deleteExpired', 'maxPriority', 'perKey', 'ttlMs'] as const
    const defaults = random.maybe(0.5, {
      protocol: random.oneOf('amqp', 'sqs'),
      names: names.filter(() => random.chance(0.8)),
    })
    return { queue, settings, mustMatch, ifProtocol, defaults, ifUnset: random.maybe(0.1, true, true, false) }
  },
  removeStreamReader: ({ random }) => ({ reader: random.oneOf(1, 2) }),
  overrideSettings: ({ random }) => ({
    queues: random.pick(NAME_PATTERNS),
    settings: random.chance(0.2) ? null : drawSettings(random, 0.1),
  }),
  deleteQueue: (draw) => ({
    queue: queueOf(draw),
    ifUnused: draw.random.maybe(0.6, true, false),
    ifEmpty: draw.random.maybe(0.6, true, false),
    strict: draw.random.maybe(0.4, true, true, false),
    sources: draw.random.maybe(
      0.4,
      [queueOf(draw), queueOf(draw)],
      draw.model.queues.map(({ name }) => name),
    ),
  }),
  countQueue: (draw) => ({ queue: queueOf(draw) }),
  purgeQueue: (draw) => ({
    queue: draw.random.maybe(0.5, ...draw.model.openOfSession(NO_SESSION))?.queue.name ?? queueOf(draw),
    detached: draw.random.maybe(0.6, true, true, false),
  }),
  pauseQueue: (draw) => ({ queue: queueOf(draw), forMs: draw.random.maybe(0.8, 41, 101, 281) }),
  resumeQueue: (draw) => {
    const paused = draw.model.queues.filter(({ pausedUntilMs }) => pausedUntilMs !== undefined)
    return { queue: draw.random.pick(paused)?.name ?? queueOf(draw) }
  },
  redrive: (draw) => {
    const { random, model } = draw
    const letter = random.pick(model.messages.filter(({ isDead, state }) => isDead && state.is === 'ready'))
    const latest = random.maybe(0.8, letter?.deaths[0])
    return {
      queue: letter?.queue.name ?? queueOf(draw),
      to: random.maybe(0.4, queueOf(draw)),
      mayStop: random.maybe(0.8, true),
      inOrder: random.maybe(0.2, true),
      // These logs have no flows, so the field must have no effect. flows.ts draws it with flows.
      continuesParents: latest && true,
      origin: random.maybe(0.3, latest?.queue ?? 'b.c'),
      reason: random.maybe(0.3, latest?.reason ?? random.pick(deathReasons)),
      perSecond: random.maybe(0.5, 3, 40),
    }
  },
  move: (draw) => {
    const { random, model } = draw
    const group = random.maybe(0.5, ...groupsOf(model).filter((each) => unreadBy(each) > 0))
    return {
      queue: (group ?? random.maybe(0.7, ...model.messages))?.queue.name ?? queueOf(draw),
      unread: random.maybe(group === undefined ? 0.2 : 0.9, true),
      to: queueOf(draw),
      perSecond: random.maybe(0.5, 3, 40),
      max: random.maybe(0.4, 1, 3),
      mayStop: random.maybe(0.8, true),
      inOrder: random.maybe(0.2, true),
    }
  },
  endRedrive: (draw) => {
    const redrive = draw.random.maybe(0.9, ...draw.model.redrives)
    return { queue: redrive?.queue.name ?? queueOf(draw), redrive: redrive?.id ?? 5 }
  },
  removeMessages: (draw) => {
    const { random, model } = draw
    const letters = model.machineVersion >= 7 ? model.messages.filter(({ isDead }) => isDead) : []
    if (letters.length === 0 || !random.chance(0.3)) return { ...drawRemoval(draw), deadLetters: undefined }
    const { queue, deaths } = random.pick(letters)!
    const reason = random.maybe(0.3, deaths[0]!.reason, 'failed' as const)
    const deadLetters = {
      origin: deaths[0]!.queue,
      ...(reason && { reason }),
      max: random.oneOf(-1, 0, 1, 2, 100, 100),
    }
    return { queue: queue.name, messages: [], release: undefined, deadLetters }
  },
  promoteMessages: (draw) => drawMessages(draw, ({ state }) => state.is !== 'ready' && state.is !== 'open'),
  redriveMessages: (draw) => {
    const { random, model } = draw
    const isOrphan = ({ isDead, deaths }: ModelMessage) => isDead && model.queueNamed(deaths[0]!.queue) === undefined
    const fits = model.messages.some(isOrphan) && random.chance(0.7) ? isOrphan : ({ isDead }: ModelMessage) => isDead
    const full = random.maybe(0.7, ...model.queues.filter((queue) => isFull(model, queue, 2)))
    return {
      ...drawMessages(draw, fits),
      to: full?.name ?? random.maybe(0.3, queueOf(draw)),
      continuesParents: full && true,
    }
  },
  bind: (draw) => ({
    queue: queueOf(draw),
    pattern: draw.random.pick(PATTERNS),
    mergesDefaults: draw.random.maybe(0.6, true),
  }),
  unbind: (draw) => ({ queue: queueOf(draw), pattern: draw.random.pick(PATTERNS) }),
  consume: (draw) => {
    const { random } = draw
    return {
      queue: queueOf(draw),
      prefetch: random.oneOf(1, 2, 3, 50),
      ...drawTimeout(draw),
      channel: random.maybe(0.4, 0, 1),
      exclusive: random.maybe(0.2, true, true, false),
      priority: random.maybe(0.3, -1, 0, 2),
      reportsStarts: random.maybe(0.7, true, true, true, false),
    }
  },
  limitChannel: ({ random }) => ({ channel: random.below(2), prefetch: random.below(4) }),
  receive: (draw) => ({
    queue: queueOf(draw),
    max: draw.random.oneOf(1, 2, 3),
    waitMs: draw.random.oneOf(0, 0, 50, 400),
    ...drawTimeout(draw),
  }),
  cancel: (draw) => {
    const { random, model } = draw
    const consumer = consumerOf(draw)
    const open = consumer === undefined ? [] : model.openOf(consumer)
    const touched = open.filter(() => random.chance(0.6)).map(({ state }) => [state.delivery, 1] as const)
    return {
      consumer: consumer?.id ?? 5,
      keeps: random.maybe(0.3, true, true, false),
      touched: random.maybe(0.7, touched),
    }
  },
  listen: ({ random }) => ({ pattern: random.pick(PATTERNS) }),
  unlisten: ({ random, model, session }) => {
    const own = model.listeners.filter((each) => each.session === session)
    return { listener: random.pick(own.length > 0 ? own : model.listeners)?.id ?? 5 }
  },
  setResidentPrefixes: ({ random }) => ({ prefixes: random.oneOf(null, [], [''], ['results:', 'other:']) }),
  recordBackup: () => ({}),
  protect: ({ random }) => ({ pattern: random.pick(PROTECTED)! }),
  unprotect: ({ random, model }) => ({
    pattern: random.maybe(0.9, ...model.protectedPatterns) ?? random.pick(PROTECTED)!,
  }),
  setLimit: ({ random, model }) => {
    const [limit, used] = random.pick(Object.entries(limitUsageOf(model)))!
    // The limit is often just reached, or below the present use. It is soon reset, so that the log stays varied.
    const isSet = model.limits[limit] !== undefined
    return { limit: limit as LimitName, value: isSet ? null : Math.max(0, used + random.oneOf(-1, 0, 1, 2)) }
  },
  reportPositions: () => ({}),
  closeSession: () => ({}),
}

/** Mostly messages of one queue that fit. The frames before may have changed their states since the last entry. */
function drawRemoval(draw: Draw) {
  const { random, model } = draw
  const unread = model.machineVersion >= 6 ? drawUnread(draw) : undefined
  if (unread !== undefined && random.chance(0.7)) return unread
  const remembered = model.published.filter(({ queue }) => model.messages.some((each) => each.queue === queue))
  const first = random.maybe(0.7, ...remembered.slice(-3))
  if (first === undefined) return { ...drawMessages(draw, () => true), release: undefined }
  const { id, session, sequence } = first
  const release = { dedupId: id.slice(id.indexOf(' ') + 1), session, sequence: sequence + random.oneOf(0, 0, 0, 1) }
  return { ...drawMessages(draw, ({ queue }) => queue === first.queue), release }
}

function drawMessages(draw: Draw, fits: (message: ModelMessage) => boolean) {
  const { random, model } = draw
  const all = random.chance(0.9) ? model.messages.filter(fits) : model.messages
  const queue = random.maybe(0.95, ...all)?.queue
  const own = all.filter((each) => each.queue === queue)
  const chosen = Array.from({ length: random.oneOf(1, 1, 2, 4) }, () => random.pick(own))
  const messages = chosen.map((message) => (message && model.handleOf(message)) ?? { index: 2 ** 30, position: 0 })
  return { queue: queue?.name ?? queueOf(draw), messages: random.chance(0.03) ? [] : messages }
}

function drawTimeout({ random }: Draw) {
  return { visibilityTimeoutMs: random.oneOf(100, 170, 1000), isDefaultTimeout: random.maybe(0.4, true, true, false) }
}

/** Commands that create something are more likely than those that delete something. */
const weights = {
  configureQueue: 6,
  consume: 5,
  receive: 3,
  take: 7,
  settleDetached: 7,
  overrideSettings: 4,
  setPolicy: 4,
  redrive: 3,
  move: 2,
  setSchedule: 3,
  runSchedule: 1.5,
  removeMessages: 4,
  promoteMessages: 2,
  redriveMessages: 4,
  declareQueue: 2,
  bind: 2,
  bindExchange: 3,
  declareExchange: 2,
  unbindExchange: 1.5,
  deleteQueue: 1.5,
  setUser: 2,
  cancel: 2,
  declareStream: 2,
  deleteStream: 0.7,
  declareGroup: 2.5,
  seekGroup: 2.5,
  joinConsumerGroup: 3,
  syncConsumerGroup: 1.5,
  commitOffsets: 2,
  removeUser: 0.5,
  setLimit: 0.5,
  setResidentPrefixes: 0.3,
  protect: 0.7,
  recordBackup: 0.3,
  removeVirtualHost: 1,
  closeSession: 0.7,
}

/** Version 3 rejects most commands, so a log of this version draws them less often. */
const OF_VERSION_3 = [
  'declareQueue',
  'deleteQueue',
  'bind',
  'unbind',
  'consume',
  'receive',
  'cancel',
  'listen',
  'unlisten',
]

export function drawCommand(draw: Draw): ControlCommand {
  const { random, model } = draw
  let type = random.rowOf(commandRows, weights)
  while (model.machineVersion < 4 && !OF_VERSION_3.includes(type) && random.chance(0.9))
    type = random.rowOf(commandRows, weights)
  const command: ControlCommand = withoutUndefined({ type, ...commandRows[type](draw) })
  const hasDeadline = needsDeadline(command) && random.chance(0.3)
  return { ...command, ...(hasDeadline && { deadlineMs: model.clockMs + random.oneOf(-1, 0, 100, 60_000, 60_000) }) }
}
