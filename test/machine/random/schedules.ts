/** Schedules in random logs: the commands of clients, and the frames of leaders, some of which come late or twice. */
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { missedPolicies } from '../../../wire/model/schedule.ts'
import type { Model } from '../model/model.ts'
import type { TestFrame } from '../support/frames.ts'
import { type Chooser, type Draw, queueOf, type Rows } from './draws.ts'

const IDS = ['s', 's', 't', 't', 'u.v', 'no good']
/** Of 3 and of 60 bytes. */
export const MESSAGES = ['AAEC', 'A'.repeat(80)]

function idOf({ random, model }: Draw): string {
  return random.maybe(0.8, ...model.schedules)?.definition.schedule ?? random.pick(IDS)
}

export const scheduleRows: Rows<Extract<ControlCommand, { readonly type: `${string}Schedule` }>> = {
  setSchedule: (draw) => {
    const { random, model } = draw
    const isCron = random.chance(0.5)
    const topic = random.maybe(0.5, 'x.y', 'x.y', 'x.z', 'w', 'not good')
    const drawn = {
      schedule: random.pick(IDS),
      cron: isCron ? random.oneOf('* * * * *', '@daily') : undefined,
      timeZone: random.maybe(isCron ? 0.5 : 0.03, 'UTC', 'Europe/Berlin'),
      everyMs: random.maybe(isCron ? 0.03 : 0.97, 100, 100, 100, 500, 500, 99),
      topic,
      queue: random.maybe(topic === undefined ? 0.97 : 0.03, queueOf(draw)),
      message: random.pick(MESSAGES),
      missed: random.maybe(0.5, ...missedPolicies),
      priority: random.maybe(0.3, 0, 7),
      ttlMs: random.maybe(0.3, 0, 90),
      owner: random.maybe(0.2, '', 'ann', 'bob'),
      paused: random.maybe(0.25, true, false),
    }
    // The same call again, or one that changes only the message.
    const known = random.maybe(0.4, ...model.schedules)?.definition
    if (known === undefined) return drawn
    const absent = Object.fromEntries(Object.keys(drawn).map((name) => [name, undefined]))
    const { owner, paused, message } = drawn
    return { ...drawn, ...absent, ...known, owner, paused, ...random.maybe(0.3, { message }) }
  },
  removeSchedule: (draw) => ({ schedule: idOf(draw) }),
  runSchedule: (draw) => ({ schedule: idOf(draw) }),
  pauseSchedule: (draw) => ({ schedule: idOf(draw) }),
  resumeSchedule: (draw) => ({ schedule: idOf(draw) }),
}

/** Undefined: there is no schedule. */
export function fireFrame(model: Model, random: Chooser): TestFrame | undefined {
  const schedule = random.pick(model.schedules)
  if (schedule === undefined) return undefined
  const { id, revision, runs, dueMs, isPlanned, requested, definition } = schedule
  const stale = () => Number(random.chance(0.04))
  const startMs = Number.isFinite(dueMs) ? dueMs : model.clockMs
  const isRewound = random.chance(0.08)
  const runMs = requested > 0 ? model.clockMs : startMs + random.oneOf(0, 0, 0, 0, 10, -1)
  const scheduledForMs = isRewound ? Math.max(0, schedule.fromMs - random.oneOf(0, 1, 50)) : runMs
  const hasMessage = !isRewound && random.chance(isPlanned || requested > 0 ? 0.85 : 0.1)
  const message = {
    destination: definition.topic ?? `#${definition.queue}`,
    bytes: new Uint8Array(random.oneOf(2, 40)),
    attributes: { key: definition.schedule, priority: definition.priority },
  }
  return {
    kind: 'fire',
    session: id,
    epoch: revision - stale(),
    sequence: runs + 1 - stale(),
    dueMs: dueMs - stale(),
    scheduledForMs,
    nextMs: scheduledForMs + (random.maybe(0.03, Number.POSITIVE_INFINITY) ?? random.oneOf(0, 1, 20, 20, 100)),
    message: hasMessage ? message : undefined,
    isSkipped: !hasMessage && !isRewound && isPlanned && random.chance(0.6),
  }
}
