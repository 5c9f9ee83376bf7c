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

function scene(rowsMax?: number) {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const runs = new DryRuns(new ManualClock(), rowsMax)
  const begin = async (user?: User) => {
    const session = sessionOn(new FakeSocket(), {}, { session: world.open().session, ...(user && { user }) })
    await runs.answer(session, world.machine, {})
    return (offset: number, command: ControlCommand) =>
      runs.answer(session, world.machine, { offset, commands: [encode(command)] })
  }
  return { world, begin }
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

it('The oldest dry run is evicted when the copies have too many rows, and one that skips a command is refused', async () => {
  const { begin } = scene(250)
  const [first, second, third] = [await begin(), await begin(), await begin()]
  await expect(first(0, declare)).rejects.toMatchObject({ code: 'Overloaded' })
  await expect(second(1, declare)).rejects.toMatchObject({ code: 'Overloaded' })
  expect(await third(0, declare)).toEqual({ user: '' })
})

it("Other users' dry runs do not evict that of an admin", async () => {
  const { begin } = scene(250)
  const user: User = { kind: 'user', name: 'ann', proof: '' }
  const [ofAdmin, second] = [await begin(), await begin(user), await begin(user)]
  await expect(second(0, declare)).rejects.toMatchObject({ code: 'Overloaded' })
  expect(await ofAdmin(0, declare)).toEqual({ user: '' })
})
