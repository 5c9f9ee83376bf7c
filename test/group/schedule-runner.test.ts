import { expect, it } from 'vitest'
import { ScheduleRunner } from '../../node/group/schedule-runner.ts'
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
        machine
          .schedules()
          .map((each) => each.runs)
          .join(' '),
      )
      runner.wake()
    },
  })
  runner.start()
  for (let turn = 0; turn < 10_000 && deferred.length > 0; turn++) deferred.shift()!()
  expect([runs.find((each) => each !== '0 0'), runs.at(-1)]).toEqual(['0 1', '1000 1'])
  expect(machine.schedule('behind')).toMatchObject({ lastDueMs: nowMs, dueMs: nowMs + 1000 })
})
