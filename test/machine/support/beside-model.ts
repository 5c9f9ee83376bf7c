/**
 * Applies random logs to the machine and to the model side by side. The model must predict everything that the machine
 * does.
 */

import { isDeepStrictEqual } from 'node:util'
import { expect } from 'vitest'
import { type Effect, Machine } from '../../../node/machine/index.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { type ChangeableSettings, type QueueSettingName, queueSettings } from '../../../wire/model/queue-settings.ts'
import { unreadOf } from '../../../wire/model/queue-stats.ts'
import { expectEqual, expectFields } from '../../support/equal.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { applyKeepingProtected } from '../invariants/protection.ts'
import { limitUsageOf } from '../model/cluster-limits.ts'
import { followTies } from '../model/deliveries.ts'
import { type CursorOf, unreadBy } from '../model/groups.ts'
import { Model } from '../model/model.ts'
import { usageOf } from '../model/quotas.ts'
import { deadLettersIn } from '../model/settlement.ts'
import { ANY_TEXT, type ModelMessage, type ModelQueue, matches } from '../model/state.ts'
import { IDENTITY, mayRespond, TRUST_RULES } from '../model/users.ts'
import { frameOf, type LogEntry, type Operation, randomOf } from '../random/log.ts'
import { opening, openingOfVersion4 } from '../random/opening.ts'
import { compareBindings } from './bindings.ts'
import { compareConsumerGroups } from './consumer-groups.ts'
import { encodeFrameFor, entryOf, partsOf, type TestFrame, WALL_AHEAD_MS } from './frames.ts'
import { compareBackfillsDue, compareGroups, followUnmatched } from './groups.ts'
import { compareListings, handleIn } from './listings.ts'
import { compareResults } from './results.ts'
import { compareStreams, followRetention, followSeal } from './streams.ts'

const changeable = (Object.keys(queueSettings) as QueueSettingName[]).filter(
  (name): name is keyof ChangeableSettings => !queueSettings[name].isFixed,
)

/** The end of every log: time stands still for an entry, then it passes without frames. */
const QUIET: LogEntry[] = [0, 0, 500].map((elapsedMs) => ({ elapsedMs, jumpMs: 0, operations: [] }))

/** An entry whose frames a test chooses, instead of drawing them from operations. */
export interface DirectedEntry {
  readonly elapsedMs: number
  readonly frames: (model: Model) => Iterable<TestFrame>
}

export type Log = readonly (LogEntry | DirectedEntry)[]

/** From the entry `at` on, the rules of `version` hold. */
export interface Upgrade {
  readonly at: number
  readonly version: number
}

/** A number stands for one upgrade, to the newest version at this entry. */
type Upgrades = number | readonly Upgrade[]

/** A frame of a log, and the machine version that applied it. */
export interface SentFrame {
  readonly frame: TestFrame
  /** The index of its entry. */
  readonly index: number
  readonly version: number
  /** It was new, and no part of it was rejected. */
  readonly isAccepted: boolean
  /** The numbers of its messages that got an offset in a stream. */
  readonly streamed: readonly number[]
}

/** The result of applying a log. */
export interface Applied {
  readonly entries: readonly Uint8Array[]
  /** The machine version of each entry. */
  readonly versions: readonly number[]
  readonly effects: readonly Effect[][]
  readonly frames: readonly SentFrame[]
  readonly machine: Machine
}

type Observer = (machine: Machine, model: Model, index: number) => void

/**
 * Most entries have no frames, and only run timers. A difference in the states stays, and to compare them takes long.
 */
const COMPARE_EVERY = 8

/** Applies the log to both, compares their effects and states, and calls `after` with both after every entry. */
export function applyToBoth(log: Log, after: Observer = () => {}, upgrades: Upgrades = []): Applied {
  return write(log, upgrades, (machine, model, index) => {
    if (model.frame >= 0 || index % COMPARE_EVERY === 0) compareStates(machine, model)
    after(machine, model, index)
  })
}

/**
 * Like `applyToBoth`, but takes little more than half the time. It also compares the effects of every entry, but the
 * states only at every `COMPARE_EVERY`th entry and at the end.
 */
export function applyWithFewComparisons(log: Log, after: Observer = () => {}, upgrades: Upgrades = []): Applied {
  return write(log, upgrades, (machine, model, index) => {
    if (index % COMPARE_EVERY === 0) compareStates(machine, model)
    after(machine, model, index)
  })
}

/** The entries of the log, for tests of the machine alone. */
export function entriesOf(log: Log, upgrades: Upgrades = []): readonly Uint8Array[] {
  return write(log, upgrades, () => {}).entries
}

/** What an operation means depends on the model, and the model follows the machine. So this needs both. */
function write(log: Log, upgrades: Upgrades, after: Observer): Applied {
  const machine = new Machine()
  const model = new Model()
  const entries: Uint8Array[] = []
  const versions: number[] = []
  const effects: Effect[][] = []
  const sent: SentFrame[] = []
  let clockAheadMs = WALL_AHEAD_MS
  /** The messages that the machine has, since it has not applied the entry that is being written. */
  let applied: readonly ModelMessage[] = []
  model.handleOf = (message) => {
    const handle = applied.includes(message) ? handleIn(machine, message) : undefined
    if (handle !== undefined) model.named.set(handle, message)
    return handle
  }
  const applyEntry = (elapsedMs: number, nextFrames: Iterable<TestFrame>) => {
    const untilMs = model.timeMs + elapsedMs
    // Like a leader, propose an entry whenever a timer is due. So events happen in the order of their times.
    for (let dueMs = nextDueMs(); dueMs < untilMs; dueMs = nextDueMs()) applyAt(dueMs, [])
    applyAt(untilMs, nextFrames)
  }
  const steps = typeof upgrades === 'number' ? [{ at: upgrades, version: MACHINE_VERSION }] : upgrades
  const upgrade = () => {
    for (const { at, version } of steps) {
      if (at !== entries.length + 1) continue
      machine.raise(version)
      model.raise(version)
    }
  }
  const nextDueMs = () => {
    // Time does not pass with the upgrade, since the model does not know the order of timers that are overdue together.
    if (model.machineVersion < 4)
      return steps.some(({ at }) => at === entries.length + 1) && entries.length > 0
        ? model.timeMs
        : Number.POSITIVE_INFINITY
    const scheduledMs = (model.scheduledMs() ?? Number.POSITIVE_INFINITY) - clockAheadMs
    // A timer may run before anything is due, and its queue would come first later if it had not.
    const timerMs = Math.max(model.timeMs, machine.nextTimerMs() ?? Number.POSITIVE_INFINITY)
    return Math.min(model.dueMs() ?? Number.POSITIVE_INFINITY, timerMs, Math.max(model.timeMs, scheduledMs))
  }
  const applyAt = (timeMs: number, nextFrames: Iterable<TestFrame>) => {
    const clockMs = timeMs + clockAheadMs
    let frames: Uint8Array[] = []
    const begin = () => {
      upgrade()
      model.begin(entries.length + 1, timeMs, clockMs, (queue) => machine.queues.stats(queue)!)
    }
    const end = () => {
      const entry = entryOf(timeMs, frames, clockMs, model.wallMs)
      frames = []
      entries.push(entry)
      versions.push(machine.version)
      effects.push(applyKeepingProtected(machine, entries.length, entry))
      compareEffects(machine, model, effects.at(-1)!)
      followDeaths(machine, model, effects.at(-1)!)
      followUnmatched(machine, model)
      applied = [...model.messages]
      after(machine, model, entries.length)
    }
    begin()
    for (const frame of nextFrames) {
      for (const part of model.needsOwnEntry(frame) ? partsOf(frame) : [frame]) {
        // The model must know how many messages are ready, and the machine may dispatch some at once. So this frame
        // gets its own entry.
        const isAlone = model.needsOwnEntry(part)
        for (let isBusy = isAlone; isBusy; begin()) {
          end()
          // Timers that are due at once would run in the next entry, before its frame.
          isBusy = nextDueMs() <= timeMs
        }
        sent.push(send(model, part))
        frames.push(encodeFrameFor(machine.version, sent.length, part))
        if (isAlone) {
          end()
          begin()
        }
      }
    }
    end()
  }
  applyEntry(1, opening(model))
  let isSetUp = false
  for (const entry of [...log, ...QUIET]) {
    if ('frames' in entry) {
      applyEntry(entry.elapsedMs, entry.frames(model))
      continue
    }
    const { elapsedMs, jumpMs, operations } = entry
    if (!isSetUp && model.machineVersion >= 4 && operations.length > 0) {
      applyEntry(1, openingOfVersion4(model, randomOf(log.filter((each) => 'operations' in each))))
      isSetUp = true
    }
    clockAheadMs += jumpMs
    applyEntry(elapsedMs, framesOf(model, operations))
  }
  compareStates(machine, model)
  // Small logs leave no work behind, and no timer runs again and again at the same time.
  expect(machine.nextTimerMs() ?? Number.POSITIVE_INFINITY).toBeGreaterThan(machine.timeMs)
  return { entries, versions, effects, frames: sent, machine }
}

/** Each frame is drawn after the model has applied the one before. */
function* framesOf(model: Model, operations: readonly Operation[]): Iterable<TestFrame> {
  for (const operation of operations) {
    const frame = frameOf(model, operation)
    if (frame !== undefined) yield frame
  }
}

function send(model: Model, frame: TestFrame): SentFrame {
  const session = 'session' in frame ? model.sessions.find(({ id }) => id === frame.session) : undefined
  const isNew = !('sequence' in frame) || frame.sequence - 1 === session?.lastSequence
  const before = model.expected.length
  model.apply(frame)
  const isAccepted = isNew && !model.expected.slice(before).some(isRejection)
  const streamed = [...model.changedStreams]
    .flatMap(({ partitions }) => partitions.flatMap(({ messages }) => messages))
    .filter(({ index, position }) => index === model.index && position >>> 20 === model.frame)
    .map(({ position }) => position % 2 ** 20)
  return { frame, index: model.index, version: model.machineVersion, isAccepted, streamed }
}

function isRejection(effect: Effect): boolean {
  if (effect.type === 'outcome') return effect.outcome.code !== undefined
  if (effect.type === 'settled') return effect.notice.stale.length > 0
  return ['staleFrame', 'attachRefused', 'bootRefused'].includes(effect.type)
}

/** Compares the effects, and makes the model adopt the machine's choices. */
function compareEffects(machine: Machine, model: Model, effects: readonly Effect[]): void {
  // The machine has no choice in what a repeated take gets.
  const isRepeat = (effect: Effect) => 'consumer' in effect && model.repeats.has(effect.consumer)
  const deliveries = effects.filter((effect) => effect.type === 'deliver').filter((effect) => !isRepeat(effect))
  const received = effects.filter((effect) => effect.type === 'received').filter((effect) => !isRepeat(effect))
  const failing = effects.filter((effect) => effect.type === 'failsOften').map(({ queue }) => queue)
  expectEqual([...new Set(failing)].sort(), [...model.failing].sort())
  const changed = effects.filter((effect) => effect.type === 'streamChanged').map(({ stream }) => stream)
  expectEqual(changed.sort(), [...model.changedStreams].map(({ name }) => name).sort())
  const textsOf = (list: readonly Effect[]) => list.map((effect) => JSON.stringify(effect)).sort()
  expectEqual(textsOf(effects.filter(({ type }) => type === 'resultStored')), textsOf(model.storedResults))
  const reported = effects.filter((effect) => effect.type === 'jobReported')
  expectEqual(
    reported.map(({ queue, session, sequence }) => `${queue} ${session}-${sequence}`),
    model.reportedJobs,
  )
  for (const effect of effects) if (effect.type === 'seal') followSeal(model, effect)
  followRetention(machine, model)
  const apart = [
    'backfillDue',
    'consumerGroupChanged',
    'resultStored',
    'jobReported',
    'streamChanged',
    'seal',
    'deliver',
    'received',
    'failsOften',
    'deadLettered',
    'deadLettersDeleted',
    'slowConsumerEnded',
    'audited',
    'keyExpired',
    'outageCounted',
    'acknowledged',
  ]
  const others = effects.filter((effect) => !apart.includes(effect.type) || isRepeat(effect)).map(withoutMeasures)
  followTexts(model.expected, others)
  expectEqual(others, model.expected)
  const cursorOf: CursorOf = ({ queue }, partition) => machine.streamGroups.cursorOf(queue.id, partition)?.offset ?? 0
  expectEqual(model.acceptDeliveries(deliveries, cursorOf), [])
  compareBackfillsDue(model, effects)
  compareConsumerGroups(machine, model, effects)
  expectEqual(
    received.sort((a, b) => a.consumer - b.consumer),
    model.endReceives(received),
  )
}

/** Adopts the machine's order of the ready messages that were dead-lettered together. */
function followDeaths(machine: Machine, model: Model, effects: readonly Effect[]): void {
  if (!effects.some(({ type }) => type === 'deadLettered')) return
  for (const queue of model.queues) {
    const died = model.waitingIn(queue, 'ready').filter(({ deaths }) => deaths[0]?.wallMs === model.wallMs)
    if (died.length < 2) continue
    const { indexes, positions, deaths } = machine.queues.peek(queue.name, model.messages.length)!
    const isAt = (i: number, each: ModelMessage) => {
      return each.index === indexes[i] && each.position === positions[i] && isDeepStrictEqual(each.deaths, deaths[i])
    }
    followTies(
      model,
      queue,
      indexes.flatMap((_, i) => died.filter((each) => isAt(i, each))),
    )
  }
}

function compareStates(machine: Machine, model: Model): void {
  expectEqual(machine.inspect(brokenInvariants), [])
  compareQueues(machine, model)
  compareStreams(machine, model)
  compareBindings(machine, model)
  compareGroups(machine, model)
  compareResults(machine, model)
  compareUsers(machine, model)
  compareSessions(machine, model)
  expectEqual(machine.protectedPatterns, [...model.protectedPatterns].sort())
  expectEqual(machine.lastBackupMs, model.lastBackupMs)
  expectEqual(machine.schedules.all(), model.schedules)
  expectConservation(machine, model)
  const [timerMs, dueMs] = [machine.nextTimerMs(), model.dueMs()].map((each) => each ?? Number.POSITIVE_INFINITY)
  // An outage can move a key's expiry into the past. Its timer is then due at once.
  if (timerMs! > dueMs!) expect(timerMs).toBeLessThanOrEqual(Math.max(dueMs!, model.timeMs))
  const scheduledMs = model.scheduledMs()
  if (scheduledMs !== undefined) expect(machine.nextScheduleMs()).toBeLessThanOrEqual(scheduledMs)
}

/** How long messages were held only matters to monitoring. */
function withoutMeasures(effect: Effect): Effect {
  if (effect.type !== 'settled') return effect
  const { type, to, notice } = effect
  return { type, to, notice }
}

/** Adopts the texts of rejections that the model does not predict. The model's sessions retain these objects. */
function followTexts(expected: readonly Effect[], effects: readonly Effect[]): void {
  for (const [i, effect] of expected.entries()) {
    const actual = effects[i]
    if (effect.type === 'cancelled' && effect.reason === ANY_TEXT && actual?.type === 'cancelled') {
      Object.assign(effect, { reason: actual.reason })
    }
    if (effect.type !== 'outcome' || effect.outcome.message !== ANY_TEXT || actual?.type !== 'outcome') continue
    Object.assign(effect.outcome, { message: actual.outcome.message })
  }
}

function compareQueues(machine: Machine, model: Model): void {
  expectEqual(machine.queues.names(), model.queues.map((each) => each.name).sort())
  for (const queue of model.queues) {
    expectFields(machine.queues.stats(queue.name)!, {
      durable: queue.durable,
      exclusive: queue.owner !== undefined,
      ready: model.waitingIn(queue, 'ready').length + (queue.group ? unreadBy(queue.group) : 0),
      unsettled: model.messages.filter((each) => each.queue === queue && each.state.is === 'open').length,
      delayed: model.waitingIn(queue, 'delayed').length,
      consumers: model.presentIn(queue).length,
      bindings: [...queue.patterns].sort(),
    })
    if (model.machineVersion >= 4) compareNewStats(machine, model, queue)
    if (model.machineVersion >= 4 && model.index % COMPARE_EVERY === 0) compareListings(machine, model, queue)
  }
}

function compareNewStats(machine: Machine, model: Model, queue: ModelQueue): void {
  const settings = changeable.map((name) => [name, model.settingOf(queue, name)])
  expectFields(machine.queues.stats(queue.name)!, {
    ...Object.fromEntries(settings),
    deadLettered: queue.deadLettered,
    paused: queue.pausedUntilMs !== undefined,
    redrives: redrivesOf(model, queue),
  })
  const kinds = new Map<string, number>()
  for (const { deaths } of deadLettersIn(model, queue)) {
    const kind = `${deaths[0]!.queue} ${deaths[0]!.reason}`
    kinds.set(kind, (kinds.get(kind) ?? 0) + 1)
  }
  const counted = machine.queues
    .deadLetters(queue.name)
    .map((each) => [`${each.queue} ${each.reason}`, each.messages] as const)
  expectEqual(new Map(counted), kinds)
}

/** Undefined: none. */
function redrivesOf(model: Model, queue: ModelQueue): object[] | undefined {
  const redrives = model.redrives
    .filter((each) => each.queue === queue)
    .map(({ id: redrive, to, origin, user, reason, perSecond, isMove, max, moved, isDone, isCancelled, stoppedBy }) => {
      return {
        redrive,
        to: to?.name,
        origin,
        user,
        reason,
        perSecond,
        isMove: isMove || undefined,
        max,
        moved,
        isDone,
        isCancelled,
        stoppedBy,
      }
    })
  return redrives.length === 0 ? undefined : redrives
}

function compareUsers(machine: Machine, model: Model): void {
  const users = machine.users
    .all()
    .map(({ name, password, scram, metadata, tokens, accessKeys, trust, rights, denied, quotas }) => {
      return {
        name,
        password,
        scram,
        metadata,
        tokens: Object.fromEntries(tokens),
        accessKeys: [...accessKeys],
        trust: [...trust.keys()],
        rights,
        denied,
        quotas,
      }
    })
  expectEqual(users, model.users)
  const matches = model.users.flatMap(({ name, trust }) =>
    trust.filter((rule) => TRUST_RULES[rule]).map((rule) => `${name} ${rule}`),
  )
  expectEqual(
    machine.users.trusting(IDENTITY).map(({ user, rule }) => `${user} ${rule}`),
    matches.sort(),
  )
  for (const host of ['/', ...model.virtualHosts])
    expectEqual(machine.routing.metadataOf(host), model.virtualHostMetadata.get(host))
  for (const { name } of users) expectEqual(machine.users.usage(name), usageOf(model, name))
  expectFields(Object.fromEntries(machine.limits().map(({ name, used }) => [name, used])), limitUsageOf(model))
}

function compareSessions(machine: Machine, model: Model): void {
  expectEqual([...machine.sessions.boots()].sort(byNode), [...model.boots].sort(byNode))
  for (const session of model.sessions) {
    expectFields(machine.sessions.get(session.id)!, {
      user: session.user,
      attachment: session.to,
      connection: session.connection,
      lastSequence: session.lastSequence,
      outcomes: session.outcomes.size,
      unsettled: model.openOfSession(session).length,
    })
  }
  for (const { node } of model.boots) {
    const attached = model.sessions.filter(({ to }) => to?.node === node)
    expectEqual(
      [...machine.sessions.attachedTo(node)].map((each) => each.session).sort(),
      attached.map(({ id }) => id).sort(),
    )
  }
  for (const topic of ['x.y', 'w', 'x.z.z']) {
    const heard = model.listeners.filter(({ session, pattern }) => {
      const isHeard = session.to !== undefined && matches(pattern.split('.'), topic.split('.'))
      return isHeard && mayRespond(model, session, topic)
    })
    expectEqual(
      machine.sessions.listeners(topic),
      heard.map(({ id, session, pattern }) => ({ session: session.id, listener: id, pattern, to: session.to })),
    )
  }
}

/** Every copy that came into a queue is in one or has left it, by the machine's own count and by the model's. */
function expectConservation(machine: Machine, model: Model): void {
  const { routedCopies, joined, acked, rejected, died, redriven, moved, dropped, failed, failedOften } = machine.totals
  let held = 0
  for (const name of machine.queues.names()) {
    const stats = machine.queues.stats(name)!
    held += stats.ready - unreadOf(stats) + stats.unsettled + stats.delayed
  }
  expectEqual(held, routedCopies + joined - acked - rejected - died - redriven - moved - dropped)
  expectEqual(
    { routedCopies, joined, acked, rejected, died, redriven, moved, dropped, failed, failedOften },
    model.totals,
  )
}

function byNode(a: { node: string }, b: { node: string }): number {
  return a.node < b.node ? -1 : 1
}
