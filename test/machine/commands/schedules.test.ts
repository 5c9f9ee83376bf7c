/** What the random logs do not reach: the limits of schedules, their problems, audit lines and definitions. */
import { describe, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { type ScheduleDefinition, toBase64 } from '../../../wire/model/schedule.ts'
import type { TestFrame } from '../support/frames.ts'
import { scene } from '../support/scene.ts'
import { codeOf, typesOf, World } from '../support/world.ts'

const tick = { schedule: 'tick', everyMs: 1000, queue: 'q', message: 'AAE=' }

function withSchedule(world?: World) {
  const made = scene(world)
  const { machine } = made.world
  const set = (changes: Partial<ScheduleDefinition> = {}) =>
    made.client.control({ type: 'setSchedule', ...tick, ...changes })
  /** What a leader proposes for the schedule as it is now. */
  const proposal = (): TestFrame => {
    const { id, revision, runs, dueMs, isPlanned } = machine.schedules.get('tick')!
    const message = { destination: '#q', bytes: Uint8Array.of(0, 1), attributes: { key: 'tick' } }
    const times = { dueMs, scheduledForMs: dueMs, nextMs: dueMs + 1000 }
    return { kind: 'fire', session: id, epoch: revision, sequence: runs + 1, ...times, ...(isPlanned && { message }) }
  }
  const problem = (aheadMs = 0) =>
    machine.schedules.problemOf(machine.schedules.get('tick')!, machine.wallMs + aheadMs)?.kind
  made.configure('q')
  set()
  made.world.apply(proposal())
  return { ...made, set, proposal, problem }
}

describe('a run', () => {
  it('happens once, however often it is proposed, and not before its time', () => {
    const { world, proposal, ready } = withSchedule()
    const frame = proposal()
    world.apply(frame)
    expect(ready('q')).toEqual([0])
    world.advance(5000)
    world.apply(frame, frame)
    world.apply(frame)
    expect(ready('q')).toEqual([1])
  })

  it('stays due while its queue is full', () => {
    const { world, client, configure, send, proposal, problem, ready } = withSchedule()
    configure('q', { maxLength: 1, overflow: 'reject' })
    send('q', {})
    expect(problem()).toBeUndefined()
    world.advance(1000)
    expect([world.apply(proposal()), problem()]).toEqual([[], 'full'])
    client.control({ type: 'purgeQueue', queue: 'q' })
    world.apply(proposal())
    expect([ready('q'), problem()]).toEqual([[1], undefined])
  })
})

describe('a schedule', () => {
  it('reports what keeps it from running', () => {
    const { world, client, set, proposal, problem } = withSchedule()
    expect([problem(11_000), problem(11_001)]).toEqual([undefined, 'late'])
    world.advance(1000)
    world.apply(proposal())
    expect(problem(-10_001)).toBe('clock')
    client.control({ type: 'deleteQueue', queue: 'q' })
    expect(problem()).toBe('unroutable')
    set({ owner: 'gone' })
    expect(problem()).toBe('forbidden')
  })

  it('is audited when it changes, and not when it is set again', () => {
    const { client, set } = withSchedule()
    expect(typesOf(set())).toEqual(['outcome'])
    expect(set({ priority: 1 }).at(-1)).toMatchObject({ type: 'audited', action: 'setSchedule', subject: 'tick' })
    const remove = () => typesOf(client.control({ type: 'removeSchedule', schedule: 'tick' }))
    expect([remove(), remove()]).toEqual([['outcome', 'audited'], ['outcome']])
  })

  it.each([
    { message: 'no base64' },
    { message: '' },
    { missed: 'some' },
    { priority: 256 },
    { owner: 5 },
    { schedule: 7 },
  ])('with %j is rejected', (changes) => expect(codeOf(withSchedule().set(changes as never))).toBe('Validation'))
})

describe('the limits of schedules', () => {
  it('bound their messages, which definitions export page by page', () => {
    const { world, client, set } = withSchedule(new World())
    const of = (bytes: number) => toBase64(new Uint8Array(bytes))
    const message = of(limits.scheduleMessageBytesMax)
    expect(codeOf(set({ message: of(limits.scheduleMessageBytesMax + 1) }))).toBe('Validation')
    const ids = Array.from({ length: limits.schedulesBytesMax / limits.scheduleMessageBytesMax - 1 }, (_, i) => `s${i}`)
    for (const schedule of [...ids, 'tick']) expect(codeOf(set({ schedule, message }))).toBe('ok')
    expect(codeOf(set({ schedule: 'more' }))).toBe('LimitExceeded')
    const pages = [world.machine.definitions('', 100)]
    while (pages.at(-1)!.after !== undefined) pages.push(world.machine.definitions(pages.at(-1)!.after!, 100))
    expect(pages.flatMap(({ schedules = [] }) => schedules.map(({ schedule }) => schedule))).toEqual(
      [...ids, 'tick'].sort(),
    )
    expect(Math.max(...pages.map((page) => JSON.stringify(page).length))).toBeLessThan(1.2 * 2 ** 20)
    client.control({ type: 'removeSchedule', schedule: 'tick' })
    expect(codeOf(set({ schedule: 'more' }))).toBe('ok')
  })

  it('bound their number, and the runs on request that wait', () => {
    const { world, client, set } = withSchedule(new World())
    for (let first = 1; first < limits.schedulesMax; first += 1111) {
      const commands = Array.from({ length: 1111 }, (_, i) => ({ ...tick, schedule: `s${first + i}` }))
      world.apply(...commands.map((fields) => client.controlFrame({ type: 'setSchedule', ...fields })))
    }
    expect([codeOf(set({ schedule: 'more' })), codeOf(set({ everyMs: 500 }))]).toEqual(['LimitExceeded', 'ok'])
    const run = () => client.controlFrame({ type: 'runSchedule', schedule: 'tick' })
    world.apply(...Array.from({ length: limits.scheduleBacklogMax }, run))
    expect(codeOf(world.apply(run()))).toBe('LimitExceeded')
  })
})
