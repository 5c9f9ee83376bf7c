/**
 * Random logs on the machine and on the model side by side: whatever the machine does, the model must have said so.
 */
import { expect } from 'vitest'
import { type Effect, Machine } from '../../node/queue/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { type ChangeableSettings, type QueueSettingName, queueSettings } from '../../wire/queue-settings.ts'
import { expectEqual, expectFields } from '../support/equal.ts'
import { encodeFrame, entryOf, partsOf, type TestFrame, WALL_AHEAD_MS } from './frames.ts'
import { Model } from './model.ts'
import { deadLettersIn } from './model-endings.ts'
import { ANY_TEXT, type ModelQueue, matches } from './model-state.ts'
import { mayRespond } from './model-users.ts'
import { frameOf, type LogEntry, opening, openingOfVersion4 } from './random-log.ts'

const changeable = (Object.keys(queueSettings) as QueueSettingName[]).filter(
  (name): name is keyof ChangeableSettings => !queueSettings[name].isFixed,
)

/** The end of every log: time stands still for an entry, then all sessions expire. */
const QUIET: LogEntry[] = [0, 0, 500, 2000, 0].map((elapsedMs) => ({ elapsedMs, jumpMs: 0, operations: [] }))

/** What became of a log. */
interface Applied {
  readonly entries: readonly Uint8Array[]
  readonly effects: readonly Effect[][]
  readonly machine: Machine
}

/**
 * Applies the log to both, comparing them after every entry, and lets `after` look at both. From entry `raisedAt` on the
 * newest rules hold.
 */
export function applyToBoth(
  log: readonly LogEntry[],
  after: (machine: Machine, model: Model, index: number) => void = () => {},
  raisedAt = Number.POSITIVE_INFINITY,
): Applied {
  return write(log, raisedAt, (machine, model, index) => {
    compareStates(machine, model)
    after(machine, model, index)
  })
}

/** The entries of the log, for tests of the machine alone. */
export function entriesOf(log: readonly LogEntry[], raisedAt = Number.POSITIVE_INFINITY): readonly Uint8Array[] {
  return write(log, raisedAt, () => {}).entries
}

/** What an operation means depends on the model, and the model follows the machine. So this needs both. */
function write(
  log: readonly LogEntry[],
  raisedAt: number,
  after: (machine: Machine, model: Model, index: number) => void,
): Applied {
  const machine = new Machine()
  const model = new Model()
  const entries: Uint8Array[] = []
  const effects: Effect[][] = []
  let clockAheadMs = WALL_AHEAD_MS
  const applyEntry = (elapsedMs: number, nextFrames: readonly (() => TestFrame | undefined)[]) => {
    if (entries.length + 1 >= raisedAt) {
      machine.raise(MACHINE_VERSION)
      model.raise(MACHINE_VERSION)
    }
    const untilMs = model.timeMs + elapsedMs
    // As a leader does, which proposes an entry whenever something is due. So things happen in the order of their times.
    for (let dueMs = nextDueMs(); dueMs < untilMs; dueMs = nextDueMs()) applyAt(dueMs, [])
    applyAt(untilMs, nextFrames)
  }
  const nextDueMs = () => {
    if (model.machineVersion < 4) return Number.POSITIVE_INFINITY
    const scheduledMs = (model.scheduledMs() ?? Number.POSITIVE_INFINITY) - clockAheadMs
    // A timer may run before anything is due, and its queue would come first later if it had not.
    const timerMs = Math.max(model.timeMs, machine.nextTimerMs() ?? Number.POSITIVE_INFINITY)
    return Math.min(model.dueMs() ?? Number.POSITIVE_INFINITY, timerMs, Math.max(model.timeMs, scheduledMs))
  }
  const applyAt = (timeMs: number, nextFrames: readonly (() => TestFrame | undefined)[]) => {
    const clockMs = timeMs + clockAheadMs
    let frames: Uint8Array[] = []
    const begin = () => model.begin(entries.length + 1, timeMs, clockMs)
    const end = () => {
      const entry = entryOf(timeMs, frames, clockMs)
      frames = []
      entries.push(entry)
      effects.push(machine.apply(entries.length, 1, entry))
      compareEffects(model, effects.at(-1)!)
      after(machine, model, entries.length)
    }
    begin()
    for (const nextFrame of nextFrames) {
      const frame = nextFrame()
      for (const part of frame === undefined ? [] : model.needsOwnEntry(frame) ? partsOf(frame) : [frame]) {
        // The model must know how many messages wait, and the machine may hand some out at once. So this has an entry of its own.
        const isAlone = model.needsOwnEntry(part)
        if (isAlone) {
          end()
          begin()
        }
        model.apply(part)
        frames.push(encodeFrame(part))
        if (isAlone) {
          end()
          begin()
        }
      }
    }
    end()
  }
  for (const frame of raisedAt <= 1 ? [...opening, ...openingOfVersion4(log)] : opening) applyEntry(1, [() => frame])
  for (const { elapsedMs, jumpMs, operations } of [...log, ...QUIET]) {
    clockAheadMs += jumpMs
    applyEntry(
      elapsedMs,
      operations.map((operation) => () => frameOf(model, operation)),
    )
  }
  // Small logs leave no work behind, and no timer runs again and again at the same time.
  expect(machine.nextTimerMs() ?? Number.POSITIVE_INFINITY).toBeGreaterThan(machine.timeMs)
  return { entries, effects, machine }
}

/** Makes the machine's choices the model's own. */
function compareEffects(model: Model, effects: readonly Effect[]): void {
  const deliveries = effects.filter((effect) => effect.type === 'deliver')
  const received = effects.filter((effect) => effect.type === 'received')
  const failing = effects.filter((effect) => effect.type === 'failsOften').map(({ queue }) => queue)
  expectEqual([...new Set(failing)].sort(), [...model.failing].sort())
  const apart = ['deliver', 'received', 'failsOften', 'deadLettered', 'audited']
  const others = effects.filter(({ type }) => !apart.includes(type)).map(withoutMeasures)
  followTexts(model.expected, others)
  expectEqual(others, model.expected)
  expectEqual(model.acceptDeliveries(deliveries), [])
  expectEqual(
    received.sort((a, b) => a.consumer - b.consumer),
    model.judgeReceives(),
  )
}

function compareStates(machine: Machine, model: Model): void {
  expectEqual(machine.brokenInvariants(), [])
  compareQueues(machine, model)
  compareUsers(machine, model)
  compareSessions(machine, model)
  expectConservation(machine, model)
  const [timerMs, dueMs] = [machine.nextTimerMs(), model.dueMs()].map((each) => each ?? Number.POSITIVE_INFINITY)
  if (timerMs! > dueMs!) expect(timerMs).toBeLessThanOrEqual(dueMs!)
  const scheduledMs = model.scheduledMs()
  if (scheduledMs !== undefined) expect(machine.nextScheduleMs()).toBeLessThanOrEqual(scheduledMs)
}

/** How long messages were held only matters to monitoring. */
function withoutMeasures(effect: Effect): Effect {
  if (effect.type !== 'settled') return effect
  const { type, to, notice } = effect
  return { type, to, notice }
}

/** Takes over the texts of refusals that the machine may word as it likes. The model's sessions keep these objects. */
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
  expectEqual(machine.queueNames(), model.queues.map((each) => each.name).sort())
  for (const queue of model.queues) {
    expectFields(machine.queueStats(queue.name)!, {
      durable: queue.durable,
      exclusive: queue.owner !== undefined,
      ready: model.waitingIn(queue, 'ready').length,
      unsettled: model.messages.filter((each) => each.queue === queue && each.state.is === 'open').length,
      delayed: model.waitingIn(queue, 'delayed').length,
      consumers: model.presentIn(queue).length,
      bindings: [...queue.patterns].sort(),
    })
    if (model.machineVersion >= 4) compareNewFigures(machine, model, queue)
  }
}

function compareNewFigures(machine: Machine, model: Model, queue: ModelQueue): void {
  const settings = changeable.map((name) => [name, model.settingOf(queue, name)])
  expectFields(machine.queueStats(queue.name)!, {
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
  const counted = machine
    .deadLetters(queue.name)
    .map((each) => [`${each.queue} ${each.reason}`, each.messages] as const)
  expectEqual(new Map(counted), kinds)
}

/** Undefined: none. */
function redrivesOf(model: Model, queue: ModelQueue): object[] | undefined {
  const redrives = model.redrives
    .filter((each) => each.queue === queue)
    .map(({ id: redrive, to, origin, reason, perSecond, isMove, max, moved, isDone, stoppedBy }) => {
      return {
        redrive,
        to: to?.name,
        origin,
        reason,
        perSecond,
        isMove: isMove || undefined,
        max,
        moved,
        isDone,
        stoppedBy,
      }
    })
  return redrives.length === 0 ? undefined : redrives
}

function compareUsers(machine: Machine, model: Model): void {
  const users = machine.users().map(({ name, password, tokens, rights }) => {
    return { name, password, tokens: Object.fromEntries(tokens), rights }
  })
  expectEqual(users, model.users)
}

function compareSessions(machine: Machine, model: Model): void {
  expectEqual([...machine.bootsOf()].sort(byNode), [...model.boots].sort(byNode))
  for (const session of model.sessions) {
    expectFields(machine.session(session.id)!, {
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
    expectEqual([...machine.sessionsOf(node)].map((each) => each.session).sort(), attached.map(({ id }) => id).sort())
  }
  for (const topic of ['x.y', 'w', 'x.z.z']) {
    const heard = model.listeners.filter(({ session, pattern }) => {
      const isHeard = session.to !== undefined && matches(pattern.split('.'), topic.split('.'))
      return isHeard && mayRespond(model, session, topic)
    })
    expectEqual(
      machine.listeners(topic),
      heard.map(({ id, session }) => ({ session: session.id, listener: id, to: session.to })),
    )
  }
}

/** Every copy that came into a queue is in one or has left it, by the machine's own count and by the model's. */
function expectConservation(machine: Machine, model: Model): void {
  const { routedCopies, joined, acked, rejected, died, redriven, moved, dropped, failed, failedOften } = machine.totals
  let held = 0
  for (const name of machine.queueNames()) {
    const { ready, unsettled, delayed } = machine.queueStats(name)!
    held += ready + unsettled + delayed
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
