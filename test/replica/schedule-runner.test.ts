import { expect, it } from 'vitest'
import { listSchedules } from '../../node/gateway/queries/schedules.ts'
import { ScheduleRunner } from '../../node/replica/schedule-runner.ts'
import type { ScheduleDefinition } from '../../wire/model/schedule.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { entryOf } from '../machine/support/frames.ts'
import { scene } from '../machine/support/scene.ts'
import { World } from '../machine/support/world.ts'

it('A schedule with a long backlog runs its latest 1,000 due times, and does not delay the others', () => {
  const { world, client, configure } = scene(new World())
  const { machine } = world
  configure('q')
  const message = { queue: 'q', message: 'AAE=' }
  client.control({ type: 'setSchedule', schedule: 'behind', cron: '* * * * * *', missed: 'all', ...message })
  client.control({ type: 'setSchedule', schedule: 'other', everyMs: 1000, ...message })
  const nowMs = machine.wallMs + 3_600_000
  const deferred: (() => void)[] = []
  const clock = Object.assign(new ManualClock(), { defer: (callback: () => void) => void deferred.push(callback) })
  const runs: string[] = []
  const runner = new ScheduleRunner({
    clock,
    wallNow: () => nowMs,
    group: 0,
    machine,
    space: { isShortFor: () => false },
    propose(frame) {
      world.applyBytes(entryOf(world.timeMs, [frame], nowMs))
      runs.push(
        machine.schedules
          .all()
          .map((each) => each.runs)
          .join(' '),
      )
      runner.wake()
    },
  })
  runner.start()
  for (let turn = 0; turn < 10_000 && deferred.length > 0; turn++) deferred.shift()!()
  expect([runs.find((each) => each !== '0 0'), runs.at(-1)]).toEqual(['0 1', '1000 1'])
  expect(machine.schedules.get('behind')).toMatchObject({ lastDueMs: nowMs, dueMs: nowMs + 1000 })
})

const HOUR = 3_600_000

/** One schedule, and a leader whose clock `at` sets, counted from the start. */
function leading(fields: Partial<ScheduleDefinition>) {
  const { world, client, configure } = scene(new World())
  const { machine } = world
  configure('q')
  client.control({ type: 'setSchedule', schedule: 's', queue: 'q', message: 'AAE=', ...fields })
  const startMs = machine.wallMs
  let nowMs = startMs
  const deferred: (() => void)[] = []
  const frames: Uint8Array[] = []
  const apply = (frame: Uint8Array) => world.applyBytes(entryOf(world.timeMs, [frame], nowMs))
  const runner = new ScheduleRunner({
    clock: Object.assign(new ManualClock(), { defer: (callback: () => void) => void deferred.push(callback) }),
    wallNow: () => nowMs,
    group: 0,
    machine,
    space: { isShortFor: () => false },
    propose: (frame) => void frames.push(frame),
  })
  const propose = (ms: number) => {
    nowMs = startMs + ms
    runner.start()
    for (let turn = 0; turn < 1_000 && deferred.length > 0; turn++) deferred.shift()!()
    return frames.pop()
  }
  const at = (ms: number) => {
    for (let frame = propose(ms), turn = 0; frame !== undefined && turn < 10; frame = propose(ms), turn++) apply(frame)
    const observer = { may: () => true, user: { kind: 'tokenHolder' } }
    const [info] = listSchedules(machine, observer as never, {}, nowMs).schedules
    return { ...info!, dueMs: info!.nextMs! - startMs, problem: info!.problem?.kind }
  }
  at(0)
  return { machine, client, configure, propose, apply, at, startMs }
}

it.each([{ everyMs: HOUR }, { cron: '0 * * * *' }])('%j is planned again if a wrong clock fired nothing', (rule) => {
  const { at } = leading({ ...rule, missed: 'none' })
  const { dueMs } = at(0)
  expect(at(dueMs + 720.5 * HOUR)).toMatchObject({ runs: 0, dueMs: dueMs + 721 * HOUR })
  expect(at(0)).toMatchObject({ runs: 0, dueMs, problem: undefined })
  expect(at(dueMs).runs).toBe(1)
})

it('A schedule that fired by a wrong clock repeats no run, and reports it also after a run on request', () => {
  const { at, client } = leading({ everyMs: HOUR, missed: 'none' })
  at(720 * HOUR)
  at(900.5 * HOUR)
  expect(at(0)).toMatchObject({ runs: 1, dueMs: 721 * HOUR, problem: 'clock' })
  client.control({ type: 'runSchedule', schedule: 's' })
  expect(at(1)).toMatchObject({ runs: 2, dueMs: 721 * HOUR, problem: 'clock' })
  expect(at(721 * HOUR)).toMatchObject({ runs: 3, problem: undefined })
})

it('A skipped run leaves its body out of the log, and is not skipped if a queue has come meanwhile', () => {
  const { at, propose, apply, configure, machine } = leading({ everyMs: HOUR, queue: 'r', message: 'A'.repeat(8000) })
  expect(at(HOUR)).toMatchObject({ runs: 1, skipped: 1 })
  const frame = propose(2 * HOUR)!
  expect(frame.length).toBeLessThan(100)
  configure('r')
  apply(frame)
  expect(at(2 * HOUR)).toMatchObject({ runs: 2, skipped: 1 })
  expect(machine.queues.statsWithoutBindings('r')!.ready).toBe(1)
})

it('A rule that the leader cannot read waits for another leader, and is reported', () => {
  const { at, machine, startMs } = leading({ cron: '@daily', timeZone: 'Europe/Atlantis' })
  expect(at(HOUR).problem).toBe('unreadable')
  expect(machine.schedules.get('s')).toMatchObject({ isPlanned: false, dueMs: startMs })
})
