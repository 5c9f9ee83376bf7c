/** The copies on which a node tries imports of definitions. */

import { expect, it } from 'vitest'
import type { User } from '../../node/auth/access.ts'
import { DryRuns } from '../../node/gateway/queries/dry-runs.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { encode } from '../../wire/values/msgpack.ts'
import { ManualClock } from '../client/support/manual-clock.ts'
import { World } from '../machine/support/world.ts'
import { FakeSocket, sessionOn } from './fake-client.ts'

/** `room` is the heap for dry runs, in empty ones. */
function scene(room = 1_000) {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const clock = new ManualClock()
  const heap = { expendable: undefined, expendableBytesMax: room * 80_000 }
  const runs = new DryRuns(clock, heap)
  const begin = async (user?: User) => {
    const session = sessionOn(new FakeSocket(), {}, { session: world.open().session, ...(user && { user }) })
    await runs.answer(session, world.machine, {})
    return (offset: number, command: ControlCommand) =>
      runs.answer(session, world.machine, { offset, commands: [encode(command)] })
  }
  return { world, clock, heap, runs, begin }
}

const declare = { type: 'configureQueue', queue: 'q', settings: {} } as const
const bind = { type: 'bind', queue: 'q', pattern: 'a' } as const

it('Dry runs side by side see their own commands, and change nothing', async () => {
  const { world, begin } = scene()
  const all = await Promise.all(Array.from({ length: 20 }, () => begin()))
  const hash = world.machine.stateHash()
  const [first, second, third] = all
  await first!(0, declare)
  expect(await first!(1, bind)).toEqual({ user: '' })
  expect((await second!(0, bind)).refused?.code).toBe('NotFound')
  expect((await third!(0, { type: 'closeSession' })).refused?.code).toBe('Validation')
  expect(world.machine.stateHash()).toBe(hash)
})

it('The oldest dry run is evicted when the copies fill their share of the heap, and one that skips a command is refused', async () => {
  const { begin } = scene(2.5)
  const [first, second, third] = [await begin(), await begin(), await begin()]
  await expect(first(0, declare)).rejects.toMatchObject({ code: 'Overloaded' })
  await expect(second(1, declare)).rejects.toMatchObject({ code: 'Overloaded' })
  expect(await third(0, declare)).toEqual({ user: '' })
})

it("Other users' dry runs do not evict that of an admin", async () => {
  const { begin } = scene(2.5)
  const user: User = { kind: 'user', name: 'ann', proof: '' }
  const [ofAdmin, second] = [await begin(), await begin(user), await begin(user)]
  await expect(second(0, declare)).rejects.toMatchObject({ code: 'Overloaded' })
  expect(await ofAdmin(0, declare)).toEqual({ user: '' })
})

it('A dry run that outgrows the heap alone is refused, and frees its memory', async () => {
  const { runs, begin } = scene(2)
  const apply = await begin()
  const declaring = async () => {
    for (let i = 0; i < 100; i++) await apply(i, { ...declare, queue: `q${i}` })
  }
  await expect(declaring()).rejects.toMatchObject({ code: 'LimitExceeded', message: expect.stringContaining('heap') })
  expect(runs.bytes).toBe(0)
})

it('A dry run ends when its client goes silent, or when the rest of the heap grows', async () => {
  const { clock, heap, runs, begin } = scene()
  const [silent, active] = [await begin(), await begin()]
  await clock.advance(59_000)
  await active(0, declare)
  await clock.advance(1_000)
  await expect(silent(0, declare)).rejects.toMatchObject({ code: 'Overloaded' })
  expect(await active(1, bind)).toEqual({ user: '' })
  heap.expendableBytesMax = 1_000
  runs.shrink()
  expect([runs.bytes, heap.expendable]).toEqual([0, runs])
})
