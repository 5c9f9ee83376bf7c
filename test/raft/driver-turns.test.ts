/** Entries that take long to apply must not make the members suspect each other (ADR 58). */
import { expect, test } from 'vitest'
import { alone, DriverNode, World } from './support/drivers.ts'
import { ManualClock, Mesh } from './support/ports.ts'

const WORDS = ['a', 'b', 'c', 'd', 'e']

/** Lets each command take 15 ms, and returns how many of them the node applies in each turn. */
async function appliedPerTurn(node: DriverNode, clock: ManualClock): Promise<number[]> {
  node.machine.onApply = () => clock.jump(node.texts.length > 0 ? 15 : 0)
  const counts: number[] = []
  for (let turns = 0; turns < 100; turns++) {
    const before = node.texts.length
    if (!(await clock.turn())) clock.jump(10)
    if (node.texts.length > before) counts.push(node.texts.length - before)
  }
  expect([node.texts, node.fatal]).toEqual([WORDS, []])
  return counts
}

test('a turn applies entries for a limited time, and those from storage are still read only once', async () => {
  const { world, node } = await alone()
  const [first] = WORDS.map((word) => node.propose(word))
  expect(await appliedPerTurn(node, world.clock)).toEqual([2, 2, 1])
  node.driver.stop()

  const clock = new ManualClock()
  const again = new DriverNode('n1', ['n1'], clock, new Mesh(clock), node.storage)
  again.driver.start()
  expect(await appliedPerTurn(again, clock)).toEqual([2, 2, 1])
  expect(node.storage.reads.filter(({ from }) => from > first!.index)).toEqual([])
})

test('a leader sends heartbeats between two slow entries', async () => {
  const world = new World()
  const leader = await world.elect()
  const heartbeats: number[] = []
  leader.machine.onApply = () => {
    heartbeats.push(world.mesh.sent.splice(0).filter(({ type }) => type === 'heartbeat').length)
    world.clock.jump(300)
  }
  for (const word of WORDS) leader.propose(word)
  await world.clock.runUntilIdle()
  expect(heartbeats.slice(1).map((count) => count >= 2)).toEqual([true, true, true, true])
})

test.each([true, false])(
  'followers know of a commit before the leader applies it if it is expensive: %s',
  async (isExpensive) => {
    const world = new World(undefined, { tuning: { commitNoticeTicks: 3 } })
    const leader = await world.elect()
    await world.clock.pass(50)
    const { followers } = world
    // A heartbeat cannot commit the entry for a follower that has not acknowledged it.
    followers[0]!.storage.isHeld = true
    Object.assign(leader.machine, { classify: () => (isExpensive ? 'expensive' : 'ordinary') })
    const known: boolean[] = []
    leader.machine.onApply = ({ index }) =>
      known.push(...followers.map(({ driver }) => driver.status().commitIndex >= index))
    leader.propose('a')
    await world.clock.runUntilIdle()
    expect(known).toEqual([isExpensive, isExpensive])
  },
)
