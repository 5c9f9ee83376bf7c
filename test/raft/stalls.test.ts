/** Members excuse each other's silence around a long entry, and no longer than that (ADR 67). */
import { expect, test } from 'vitest'
import type { Entry } from '../../raft/index.ts'
import { World } from './support/drivers.ts'
import { textOf } from './support/entries.ts'

const STALL_MS = 1_000
const STALL_MS_MAX = 5_000
/** The longest election timeout, with time for a split vote. */
const ELECTION_MS = 2_500

/** The entry `long` takes STALL_MS on the leader. All members share one clock, so the test cuts links to silence them. */
async function start() {
  const world = new World()
  const leader = await world.elect()
  const peerStalls: boolean[] = []
  for (const { machine } of world.nodes) {
    const classify = (entry: Entry) =>
      entry.type === 1 && textOf(entry) === 'long' ? { stallMsMax: STALL_MS_MAX } : 'ordinary'
    Object.assign(machine, { classify, onPeerStall: (isStalled: boolean) => peerStalls.push(isStalled) })
  }
  const stall = async () => {
    leader.machine.onApply = () => world.clock.jump(STALL_MS)
    leader.propose('long')
    await world.clock.runUntilIdle()
    leader.machine.onApply = () => {}
  }
  const leaders = () => world.nodes.filter(({ driver }) => driver.status().role === 'leader').map(({ id }) => id)
  return { world, leader, stall, leaders, peerStalls }
}

test('after its stall, a leader waits twice as long for its quorum, and a quick duplicate does not shorten that', async () => {
  const { world, leader, stall, leaders } = await start()
  await stall()
  leader.propose('long')
  await world.clock.runUntilIdle()
  world.mesh.drop = ({ to }) => to === leader.id
  await world.clock.pass(2 * STALL_MS)
  expect(leaders()).toEqual([leader.id])
  await world.clock.pass(700)
  expect(leaders()).not.toContain(leader.id)
})

test('a long entry that is not committed excuses the leader for a limited time, but not its followers', async () => {
  const { world, leader, leaders } = await start()
  const { followers } = world
  world.mesh.drop = ({ to }) => to === leader.id
  leader.propose('long')
  await world.clock.runUntilIdle()
  world.mesh.drop = ({ from, to }) => from === leader.id || to === leader.id
  await world.clock.pass(700)
  expect(leaders()).toEqual([])
  await world.clock.pass(STALL_MS_MAX - 700)
  expect(followers.map(({ driver }) => driver.status().leader)).toEqual([leader.id, leader.id])
  await world.clock.pass(ELECTION_MS)
  expect(leaders()).toHaveLength(1)
})

test('followers stop waiting for a leader that campaigns', async () => {
  const { world, leader, leaders } = await start()
  world.mesh.drop = ({ to }) => to === leader.id
  leader.propose('long')
  await world.clock.pass(700)
  expect(leaders()).toEqual([])
  world.mesh.drop = () => false
  await world.clock.pass(ELECTION_MS)
  expect(leaders()).toHaveLength(1)
})

test('a leader reports a silent follower as stalled, but for one stall only', async () => {
  const { world, stall, peerStalls } = await start()
  const { id } = world.followers[0]!
  world.mesh.drop = ({ from }) => from === id
  await stall()
  await world.clock.pass(STALL_MS)
  expect(peerStalls.at(-1)).toBe(true)
  await world.clock.pass(STALL_MS + 100)
  expect(peerStalls.at(-1)).toBe(false)
  await stall()
  await world.clock.pass(STALL_MS)
  expect(peerStalls.at(-1)).toBe(false)
})
