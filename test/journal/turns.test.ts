/** Look-ups take long, so those of one user must not hold up the others. */
import { expect, it } from 'vitest'
import { everything, Rig, withId } from './rig.ts'

async function rigWithBlocks() {
  const rig = new Rig()
  for (let i = 0; i < 5; i++) {
    rig.publish(withId('x'))
    await rig.write()
  }
  const ask = (user: string, isGone = () => false) => rig.journal.lookUp({ text: 'x' }, everything, { user, isGone })
  return { rig, ask }
}

it("a user's look-up does not wait behind the many of another user", async () => {
  const { ask } = await rigWithBlocks()
  const ended: string[] = []
  const users = [...Array(20).fill('customer'), 'operator']
  await Promise.all(users.map((user) => ask(user).then(() => ended.push(user))))
  expect(ended.indexOf('operator')).toBeLessThan(3)
})

it('the look-ups of a client that is gone end early, whether they run or wait, and free their turns', async () => {
  const { rig, ask } = await rigWithBlocks()
  const resume = rig.disk.stall()
  let isGone = false
  const asked = Promise.allSettled(Array.from({ length: 10 }, () => ask('customer', () => isGone)))
  await new Promise(setImmediate)
  isGone = true
  resume()
  expect(await asked).toMatchObject(Array(10).fill({ reason: { code: 'Aborted' } }))
  expect((await ask('customer')).messages).toHaveLength(5)
})
