/**
 * Checkpoints, as the driver sees them: which message waits for which write when a log is replaced, and which late
 * results must not count any more.
 */
import { describe, expect, test } from 'vitest'
import { InvariantError, type Message, type SnapshotMark } from '../../raft/index.ts'
import { DriverNode, IDS, World } from './support/drivers.ts'
import { textEntry, textOf } from './support/entries.ts'
import { ManualClock, MemoryStorage, Mesh } from './support/ports.ts'
import { appendOf, bootstrappedLog, heartbeat, sentBy, type Unsent } from './support/solo.ts'

const MEMBERSHIP = bootstrappedLog(IDS, [1])[0]!
const MARK: SnapshotMark = { index: 9, term: 2, membership: MEMBERSHIP }

/** A follower n1 with four entries, the first two of them committed. The test plays its leader n2. */
class Follower {
  readonly clock = new ManualClock()
  readonly mesh = new Mesh(this.clock)
  readonly storage = new MemoryStorage()
  readonly node: DriverNode
  readonly restored: number[] = []

  constructor(commit = 2) {
    this.storage.hardState = { term: 1, vote: '', commit }
    this.storage.log.push(...bootstrappedLog(IDS, [1, 1, 1, 1]))
    this.node = new DriverNode('n1', IDS, this.clock, this.mesh, this.storage)
    this.node.driver.start()
  }

  receive(body: Unsent): void {
    this.node.driver.receive(sentBy('n2', 'n1', body))
  }

  offered(): void {
    const { index, term, membership } = MARK
    this.receive({ type: 'installRequest', term: 3, index, lastTerm: term, membership })
  }

  install(mark = MARK): boolean {
    return this.node.driver.installed(mark, () => this.restored.push(this.node.driver.status().appliedIndex))
  }

  /** The messages that the follower has sent to its leader since the last call. */
  takeSent(): Message[] {
    return this.mesh.sent.splice(0)
  }

  get applied(): number[] {
    return this.node.machine.applied.map(({ index }) => index)
  }
}

describe('a driver that is offered a checkpoint', () => {
  test('reports each offer to its host', async () => {
    const follower = new Follower()
    for (let i = 0; i < 2; i++) {
      follower.offered()
      await follower.clock.runUntilIdle()
    }
    const offer = { from: { id: 'n2', incarnation: 'n2.1' }, term: 3, mark: MARK }
    expect(follower.node.machine.offers).toEqual([offer, offer])
  })

  test('replaces the state machine at once, and the log in the order of the writes', async () => {
    const follower = new Follower()
    follower.offered()
    await follower.clock.runUntilIdle()
    expect(follower.install()).toBe(true)
    expect(follower.restored).toEqual([9])
    follower.receive(appendOf(3, 9, 2, [3], 10))
    await follower.clock.runUntilIdle()
    expect(follower.storage.resets).toEqual([{ index: 9, term: 2 }])
    expect(follower.storage.log.map(({ index }) => index)).toEqual([10])
    expect(follower.applied).toEqual([1, 2, 10])
    expect(follower.node.fatal).toEqual([])
  })

  test('answers the leader only when the new beginning of the log and all earlier writes are synced (trap 1)', async () => {
    const follower = new Follower()
    await follower.clock.runUntilIdle()
    follower.storage.isHeld = true
    follower.receive(appendOf(3, 2, 1, [2]))
    await follower.clock.runUntilIdle()
    follower.offered()
    follower.install()
    follower.receive(appendOf(3, 9, 2, [3]))
    await follower.clock.runUntilIdle()
    expect(follower.takeSent()).toEqual([])
    // The former append, the reset, and the append after the reset.
    expect(follower.storage.waitingCount).toBe(3)
    follower.storage.release(1)
    await follower.clock.runUntilIdle()
    expect(follower.takeSent()).toMatchObject([{ type: 'appendResponse', index: 3 }])
    expect(follower.node.driver.status().persistedIndex).toBe(2)
    follower.storage.release(1)
    await follower.clock.runUntilIdle()
    expect(follower.takeSent()).toEqual([])
    follower.storage.release(1)
    await follower.clock.runUntilIdle()
    expect(follower.takeSent()).toMatchObject([{ index: 9 }, { index: 10 }])
    expect(follower.node.driver.status()).toMatchObject({ persistedIndex: 10, firstIndex: 10 })
  })

  test('confirms a reset though no append follows it', async () => {
    const follower = new Follower()
    follower.receive(heartbeat(3))
    await follower.clock.runUntilIdle()
    follower.storage.isHeld = true
    follower.install()
    await follower.clock.runUntilIdle()
    follower.takeSent()
    expect(follower.storage.waitingCount).toBe(1)
    follower.storage.release()
    await follower.clock.runUntilIdle()
    expect(follower.takeSent()).toMatchObject([{ type: 'appendResponse', success: true, index: 9 }])
    expect(follower.node.driver.status().persistedIndex).toBe(9)
  })

  test('does nothing if the entries have arrived by themselves', async () => {
    const follower = new Follower()
    follower.offered()
    follower.receive(appendOf(3, 4, 1, [2, 2, 2, 2, 2], 0))
    await follower.clock.runUntilIdle()
    expect(follower.install()).toBe(false)
    await follower.clock.runUntilIdle()
    expect(follower.restored).toEqual([])
    expect(follower.storage.resets).toEqual([])
    expect(follower.applied).toEqual([1, 2, 3, 4, 5, 6, 7, 8, 9])
  })

  test('drops a read-back that began before the install, since the machine reflects those entries already', async () => {
    const follower = new Follower(4)
    follower.storage.isReadHeld = true
    await follower.clock.runUntilIdle()
    expect(follower.storage.reads).toMatchObject([{ from: 1 }])
    follower.offered()
    follower.install()
    follower.receive(appendOf(3, 9, 2, [3], 10))
    await follower.clock.runUntilIdle()
    // Entries after the mark are applied, whatever the old read does.
    expect(follower.applied).toEqual([10])
    follower.storage.releaseReads()
    await follower.clock.runUntilIdle()
    expect(follower.applied).toEqual([10])
    expect(follower.node.fatal).toEqual([])
  })

  test('releases readers whose entry the checkpoint reflects', async () => {
    const follower = new Follower()
    follower.receive(heartbeat(3))
    await follower.clock.runUntilIdle()
    let released = 0
    void follower.node.driver.readIndex(1000).then((index) => {
      released = index
    })
    await follower.clock.runUntilIdle()
    const request = follower.takeSent().find((message) => message.type === 'readRequest')
    follower.receive({ type: 'readResponse', term: 3, requestId: request!.requestId, index: 8 })
    await follower.clock.runUntilIdle()
    expect(released).toBe(0)
    follower.install()
    await follower.clock.runUntilIdle()
    expect(released).toBe(8)
  })

  test('stops if the state machine cannot be replaced', async () => {
    const follower = new Follower()
    follower.offered()
    const failure = new Error('restore')
    const isInstalled = follower.node.driver.installed(MARK, () => {
      throw failure
    })
    expect(isInstalled).toBe(false)
    await follower.clock.runUntilIdle()
    expect(follower.node.fatal).toEqual([failure])
    expect(follower.storage.resets).toEqual([])
    expect(follower.install()).toBe(false)
  })
})

describe('a driver that starts from a checkpoint', () => {
  const started = (log: readonly number[]) => {
    const clock = new ManualClock()
    const storage = new MemoryStorage()
    storage.hardState = { term: 3, vote: '', commit: 11 }
    storage.base = { index: 9, term: 2 }
    storage.log.push(...log.map((index) => textEntry(index, 3, `${index}`)))
    const node = new DriverNode('n1', IDS, clock, new Mesh(clock), storage, () => 0, { checkpoint: MARK })
    node.driver.start()
    return { clock, storage, node }
  }

  test('applies the entries after the checkpoint, and nothing else', async () => {
    const { clock, node } = started([10, 11, 12])
    await clock.runUntilIdle()
    expect(node.machine.applied.map(({ index }) => index)).toEqual([10, 11])
    expect(await node.driver.readEntries(9, 1000)).toEqual([])
    expect((await node.driver.readEntries(12, 1000)).map(textOf)).toEqual(['12'])
  })

  test('stops if storage has lost an entry that must be applied', async () => {
    const { clock, storage, node } = started([10, 11])
    storage.log.length = 0
    await clock.runUntilIdle()
    expect(node.fatal).toEqual([expect.any(InvariantError)])
    expect(node.machine.applied).toEqual([])
  })
})

describe('a leader’s driver', () => {
  test('creates a checkpoint, compacts entries, and offers the checkpoint if they were just being read for a peer', async () => {
    const world = new World()
    const leader = await world.elect()
    const [victim] = world.followers
    world.mesh.drop = (message) => message.to === victim!.id
    for (let i = 0; i < 40; i++) {
      leader.propose(`${i}`.padEnd(200, '.'))
      await world.clock.runUntilIdle()
    }
    leader.storage.isReadHeld = true
    world.mesh.drop = () => false
    await world.clock.pass(300)
    expect(leader.storage.reads.length).toBeGreaterThan(0)
    const { driver } = leader
    const mark = driver.mark(driver.status().appliedIndex)
    driver.checkpointed(mark)
    driver.compact(mark.index)
    leader.storage.compact(mark.index)
    leader.storage.isReadHeld = false
    leader.storage.releaseReads()
    await world.clock.pass(300)
    expect(leader.fatal).toEqual([])
    expect(victim!.machine.offers.at(-1)).toMatchObject({ from: { id: leader.id }, mark: { index: mark.index } })
    // The victim's host fetches the checkpoint. From then on entries arrive.
    expect(victim!.driver.installed(victim!.machine.offers.at(-1)!.mark, () => {})).toBe(true)
    leader.propose('after')
    await world.clock.pass(300)
    expect(victim!.texts.at(-1)).toBe('after')
    expect(driver.status()).toMatchObject({ firstIndex: mark.index + 1, checkpointIndex: mark.index })
  })

  test('stops rather than compact entries that no checkpoint reflects', async () => {
    const world = new World(['n1'])
    const node = await world.elect()
    node.driver.compact(1)
    expect(node.fatal).toEqual([expect.any(InvariantError)])
  })
})
