/** The state hash of /status, which is computed while the node goes on applying entries. */
import { expect, it } from 'vitest'
import { hashedStatusOf } from '../../node/admin/hashed-status.ts'
import type { NodeStatus } from '../../node/admin/index.ts'
import { systemClock } from '../../node/base/clock.ts'
import { nextTurn } from '../../node/base/time-slice.ts'
import { runAtOnce } from '../../node/machine/checkpoint/snapshot-steps.ts'
import { scene } from '../machine/support/scene.ts'
import { World } from '../machine/support/world.ts'

it('is that of the reported index, lets entries be applied meanwhile, and is shared by the callers that wait', async () => {
  const { world, configure } = scene(new World())
  const { machine } = world
  for (let i = 0; i < 10_000; i++) configure(`${'q'.repeat(240)}${i}`)
  const status = () => ({ appliedIndex: machine.appliedIndex }) as NodeStatus
  const hashedStatus = hashedStatusOf({ status, snapshotForHash: async () => runAtOnce(machine.snapshotForHash()) })
  const before = { ...status(), stateHash: machine.stateHash() }
  const first = hashedStatus()
  expect(await Promise.race([first, nextTurn(systemClock).then(() => 'other work')])).toBe('other work')
  configure('later')
  const [second, third] = await Promise.all([hashedStatus(), hashedStatus()])
  expect([await first, second]).toEqual([before, { ...status(), stateHash: machine.stateHash() }])
  expect(third).toBe(second)
})
