import { beforeEach, describe, expect, it } from 'vitest'
import { PIN_MS } from '../../node/checkpointing/install-source.ts'
import { Installer } from '../../node/checkpointing/installer.ts'
import { CheckpointFormatError } from '../../node/machine/index.ts'
import { entryAt, FETCH_RESEND_MS, HandClock, markAt, noSegments, Peer, rest, silent, Wire } from './support.ts'

/** A node that installs checkpoints of other nodes. The state of its machine is a text. */
class Receiver extends Peer {
  readonly installer: Installer
  commitIndex = 0
  state = ''
  /** Whether the log already has the entry of the mark. */
  holdsMark = false
  suspended = 0

  constructor(id: string, wire: Wire, clock: HandClock) {
    super(id, wire, clock)
    const { journal } = this
    this.installer = new Installer({
      segments: noSegments,
      clock,
      logger: silent,
      onFatal: (error) => void this.fatal.push(error),
      client: this.client,
      bodies: this.bodies,
      checkpoints: this.checkpoints,
      entries: this.entries,
      checkpointer: {
        suspend: async () => {
          this.suspended++
          return () => void this.suspended--
        },
        adopt: (references) => void journal.push(`adopt ${[...references].join(' ')}`),
        installed: () => void journal.push('compact'),
      },
      driver: {
        status: () => ({ commitIndex: this.commitIndex }),
        installed: ({ index }, restore) => {
          if (this.holdsMark) return false
          restore()
          journal.push(`installed ${index}`)
          this.commitIndex = index
          return true
        },
      },
      read: () =>
        new TextReader((text) => {
          this.state = text
        }),
      peers: () => [...wire.peers.keys()].filter((other) => other !== id),
    })
  }
}

/** A checkpoint of these tests. Its chunks are text, and the numbers in the text are its references. */
class TextReader {
  readonly #restore: (text: string) => void
  #text = ''

  constructor(restore: (text: string) => void) {
    this.#restore = restore
  }

  push(chunk: Uint8Array): void {
    const text = new TextDecoder().decode(chunk)
    if (text.includes('?')) throw new CheckpointFormatError('bad chunk')
    this.#text += text
  }

  finish() {
    const references = new Set((this.#text.match(/\d+/g) ?? []).map(Number))
    return { references, restore: () => this.#restore(this.#text) }
  }
}

const offerOf = (from: string, index: number, incarnation = 'i') => ({
  from: { id: from, incarnation },
  term: 1,
  mark: markAt(index),
})

describe('an install', () => {
  let clock: HandClock
  let wire: Wire
  let leader: Peer
  let other: Peer
  let receiver: Receiver

  beforeEach(async () => {
    clock = new HandClock()
    wire = new Wire()
    leader = new Peer('leader', wire, clock)
    other = new Peer('other', wire, clock)
    receiver = new Receiver('receiver', wire, clock)
    await leader.hold(100, ['state of 3 ', 'and 7 ', 'and 8 ', 'and of ', '20'], [3, 7, 8, 20])
    for (const index of [3, 7, 8, 20]) leader.entries.retained.set(index, entryAt(index))
  })

  it('syncs the bodies and the log first, then the checkpoint, and then notifies the driver', async () => {
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    expect(receiver.fatal).toEqual([])
    expect(receiver.journal).toEqual([
      'keep 3 7 8 20',
      'sync',
      'commit installed 100',
      'adopt 3 7 8 20',
      'installed 100',
      'compact',
    ])
    expect(receiver.state).toBe('state of 3 and 7 and 8 and of 20')
    expect(receiver.checkpoints.current).toMatchObject({ chunks: 5, origin: 'installed' })
    expect(receiver.entries.retained.get(20)).toEqual(entryAt(20))
    expect(receiver.installer.inProgress).toBeUndefined()
    expect(receiver.suspended).toBe(0)
  })

  it('reports the bytes of the state, and then those of the messages', async () => {
    const indexes = Array.from({ length: 12 }, (_, i) => i + 1)
    await leader.hold(200, [indexes.join(' ').padEnd(40), ' '.repeat(40)], indexes)
    for (const index of indexes) leader.entries.retained.set(index, entryAt(index, 200_000))
    const seen: unknown[] = []
    wire.loses = () => seen.push(receiver.installer.progress) < 0
    receiver.installer.offer(offerOf('leader', 200))
    while (receiver.installer.inProgress !== undefined) await rest()
    expect(seen).toContainEqual({ part: 'state', bytes: 40, totalBytes: 80 })
    expect(seen).toContainEqual({ part: 'messages', bytes: expect.any(Number), totalBytes: 2_400_000 })
    expect(receiver.installer.progress).toBeUndefined()
  })

  it('has only a few queries in progress at a time', async () => {
    await leader.hold(
      200,
      Array.from({ length: 40 }, () => 'x'),
    )
    let most = 0
    let open = 0
    const { request } = wire
    wire.request = (...given) => {
      most = Math.max(most, ++open)
      return request.apply(wire, given)
    }
    wire.loses = () => {
      open--
      return false
    }
    receiver.installer.offer(offerOf('leader', 200))
    for (let n = 0; n < 5; n++) await rest()
    expect(receiver.state).toHaveLength(40)
    expect(most).toBe(3)
  })

  it('retries if a query or an answer is lost', async () => {
    let losses = 0
    wire.loses = () => ++losses % 2 === 1
    receiver.installer.offer(offerOf('leader', 100))
    for (let n = 0; n < 10; n++) await clock.advance(FETCH_RESEND_MS)
    expect(receiver.journal).toContain('installed 100')
  })

  it('fetches only bodies that the node lacks, or that its log does not durably know as committed', async () => {
    // An entry of another leader, which was never committed. The committed entry at index 8 is a different one.
    receiver.entries.log.set(8, { ...entryAt(8), data: new Uint8Array([66]) })
    // This entry is committed, but the disk does not know that yet. So a reset of the log would remove it.
    receiver.entries.log.set(20, entryAt(20))
    receiver.commitIndex = 20
    receiver.entries.settled = 7
    receiver.entries.retained.set(3, entryAt(3))
    receiver.entries.log.set(7, entryAt(7))
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    expect(receiver.journal[0]).toBe('keep 8 20')
  })

  it('keeps the bodies that it has when another leader takes over', async () => {
    leader.entries.retained.delete(20)
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    expect(receiver.journal).toEqual(['keep 3 7 8'])
    await other.hold(150, ['3 7 8 20'], [3, 7, 8, 20])
    other.entries.retained.set(20, entryAt(20))
    wire.cut.add('leader')
    receiver.installer.leaderChanged('other')
    receiver.installer.offer(offerOf('other', 150))
    await clock.advance(FETCH_RESEND_MS)
    expect(receiver.journal.slice(1, 4)).toEqual(['keep 20', 'sync', 'commit installed 150'])
    expect(receiver.checkpoints.abandoned).toEqual([100])
  })

  it('continues while no leader is known, since heartbeats may only be queued behind the answers', async () => {
    wire.cut.add('leader')
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    receiver.installer.leaderChanged(undefined)
    await rest()
    wire.cut.delete('leader')
    await clock.advance(FETCH_RESEND_MS)
    expect(receiver.checkpoints.abandoned).toEqual([])
    expect(receiver.journal).toContain('installed 100')
  })

  it('ignores newer offers of the same leader while it continues', async () => {
    wire.cut.add('leader')
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    receiver.installer.offer(offerOf('leader', 120))
    wire.cut.clear()
    await clock.advance(FETCH_RESEND_MS)
    expect(receiver.journal).toContain('installed 100')
  })

  it('begins again when the leader has another incarnation', async () => {
    wire.cut.add('leader')
    receiver.installer.offer(offerOf('leader', 90))
    await rest()
    receiver.installer.offer(offerOf('leader', 100, 'i2'))
    wire.cut.clear()
    await rest()
    expect(receiver.checkpoints.abandoned).toEqual([90])
    expect(receiver.journal).toContain('installed 100')
  })

  it('waits for the next offer when the checkpoint is gone', async () => {
    receiver.installer.offer(offerOf('leader', 99))
    await rest()
    expect(receiver.installer.inProgress).toBeUndefined()
    expect(receiver.checkpoints.abandoned).toEqual([99])
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    expect(receiver.journal).toContain('installed 100')
  })

  it('waits before it requests again a checkpoint that cannot be read, and does no harm', async () => {
    await leader.hold(110, ['what?'])
    const asked = () => wire.requests.length
    receiver.installer.offer(offerOf('leader', 110))
    await rest()
    const before = asked()
    receiver.installer.offer(offerOf('leader', 110))
    await rest()
    expect(asked()).toBe(before)
    expect(receiver.fatal).toEqual([])
    await leader.hold(110, ['now it is'])
    await clock.advance(1_000)
    receiver.installer.offer(offerOf('leader', 110))
    await rest()
    expect(receiver.journal).toContain('installed 110')
  })

  it('sends no more queries after it was aborted, even if queries are open', async () => {
    await leader.hold(200, ['?', 'a', 'b', 'c'])
    let answers = 0
    wire.loses = () => answers++ > 0
    receiver.installer.offer(offerOf('leader', 200))
    await rest()
    expect(receiver.installer.inProgress).toBeUndefined()
    const asked = wire.requests.length
    for (let second = 0; second < 3; second++) await clock.advance(FETCH_RESEND_MS)
    expect(wire.requests.length).toBe(asked)
  })

  it('gets bodies that the leader lacks from another peer, and waits if no peer has them', async () => {
    leader.entries.retained.delete(8)
    receiver.installer.offer(offerOf('leader', 100))
    await clock.advance(1_000)
    expect(receiver.installer.inProgress?.index).toBe(100)
    // A compaction must not remove the bodies that the node has fetched so far.
    expect([...(receiver.installer.staged ?? [])]).toEqual([3, 7, 8, 20])
    expect(receiver.journal).toEqual(['keep 3 7 20'])
    other.entries.log.set(8, entryAt(8))
    await clock.advance(1_000)
    expect(receiver.journal).toContain('installed 100')
    expect(receiver.installer.staged).toBeUndefined()
  })

  it('continues to a newer checkpoint if no peer has a body that the older one needs', async () => {
    leader.entries.retained.delete(20)
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    expect(receiver.journal).toEqual(['keep 3 7 8'])
    // The body is no longer needed, since its queue was deleted.
    await leader.hold(130, ['3 7 8'], [3, 7, 8])
    receiver.installer.offer(offerOf('leader', 130))
    await clock.advance(FETCH_RESEND_MS)
    await clock.advance(FETCH_RESEND_MS)
    receiver.installer.offer(offerOf('leader', 130))
    await rest()
    expect(receiver.checkpoints.abandoned).toEqual([100])
    expect(receiver.journal.slice(1)).toEqual([
      'sync',
      'commit installed 130',
      'adopt 3 7 8',
      'installed 130',
      'compact',
    ])
  })

  it('is aborted without notifying the driver if the log has caught up meanwhile', async () => {
    leader.entries.retained.delete(8)
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    receiver.commitIndex = 100
    await clock.advance(1_000)
    expect(receiver.installer.inProgress).toBeUndefined()
    expect(receiver.journal).toEqual(['keep 3 7 20'])
  })

  it('keeps the checkpoint but does not change the machine if the log already has the mark', async () => {
    receiver.holdsMark = true
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    expect(receiver.state).toBe('')
    expect(receiver.journal.slice(-2)).toEqual(['commit installed 100', 'adopt 3 7 8 20'])
  })

  it('ends with a stop, and leaves nothing staged', async () => {
    wire.cut.add('leader')
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    await receiver.installer.stop()
    expect(receiver.checkpoints.abandoned).toEqual([100])
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    expect(receiver.suspended).toBe(0)
    await clock.advance(60_000)
    expect(clock.timers).toBe(0)
  })
})

describe('the source of an install', () => {
  let clock: HandClock
  let wire: Wire
  let leader: Peer
  let receiver: Receiver

  beforeEach(async () => {
    clock = new HandClock()
    wire = new Wire()
    leader = new Peer('leader', wire, clock)
    receiver = new Receiver('receiver', wire, clock)
    await leader.hold(100, ['3'], [3])
  })

  it('pins checkpoint, bodies and log while queries come, and for some time after the last one', async () => {
    receiver.installer.offer(offerOf('leader', 100))
    await rest()
    await leader.hold(200, ['4'], [4])
    expect(leader.source.pinned().map((live) => [...live])).toEqual([[3]])
    expect(leader.source.logFloor()).toBe(101)
    expect(leader.source.peers).toEqual(['receiver'])
    expect(leader.checkpoints.held.has(100)).toBe(true)
    // The node requests the body every second that no peer has. This keeps the pin alive.
    for (let second = 0; second < 60; second++) await clock.advance(1_000)
    expect(leader.source.logFloor()).toBe(101)
    leader.entries.retained.set(3, entryAt(3))
    await clock.advance(1_000)
    expect(receiver.journal).toContain('installed 100')
    expect(leader.source.logFloor()).toBe(101)
    for (let second = 0; second <= PIN_MS / 1_000 + 3; second++) await clock.advance(1_000)
    expect(leader.source.pinned()).toEqual([])
    expect(leader.source.logFloor()).toBeUndefined()
    expect(leader.checkpoints.held.has(100)).toBe(false)
    expect(clock.timers).toBe(0)
  })

  it('pins nothing for a peer that requests a checkpoint other than the current one', async () => {
    const asked = receiver.client.request('leader', { what: 'chunk', mark: 99, n: 0 }, new AbortController().signal)
    expect(await asked).toEqual({ what: 'gone' })
    expect(leader.source.logFloor()).toBeUndefined()
  })

  it('serves entries in answers of bounded size, and only those that are applied here', async () => {
    const { signal } = new AbortController()
    for (let index = 1; index <= 40; index++) leader.entries.log.set(index, entryAt(index, 20_000))
    leader.appliedIndex = 30
    const indexes = Array.from({ length: 40 }, (_, i) => i + 1)
    const first = await receiver.client.request('leader', { what: 'entries', indexes }, signal)
    if (first?.what !== 'entries') throw new Error(first?.what)
    expect(first.entries.map(({ index }) => index)).toEqual(indexes.slice(0, first.covered))
    expect(first.covered).toBe(13)
    const rest = await receiver.client.request('leader', { what: 'entries', indexes: indexes.slice(26) }, signal)
    expect(rest).toMatchObject({ covered: 14, entries: [{ index: 27 }, { index: 28 }, { index: 29 }, { index: 30 }] })
    const sparse = await receiver.client.request('leader', { what: 'entries', indexes: [2, 9, 17, 35, 50] }, signal)
    expect(sparse).toMatchObject({ covered: 5, entries: [{ index: 2 }, { index: 9 }, { index: 17 }] })
  })

  it('answers only a few queries of a peer at a time', async () => {
    let answers = 0
    let waiting = 0
    let letGo: () => void = () => {}
    const gate = new Promise<void>((resolve) => {
      letGo = resolve
    })
    leader.checkpoints.readChunk = async () => {
      waiting++
      await gate
      return new Uint8Array(1)
    }
    wire.loses = () => {
      answers++
      return true
    }
    for (let id = 0; id < 20; id++) {
      leader.source.onRequest('receiver', { id, query: { what: 'chunk', mark: 100, n: 0 } })
    }
    expect(waiting).toBe(4)
    letGo()
    await new Promise((resolve) => setImmediate(resolve))
    expect(answers).toBe(4)
    leader.source.onRequest('receiver', { id: 20, query: { what: 'chunk', mark: 100, n: 0 } })
    expect(waiting).toBe(5)
  })

  it('answers that a damaged checkpoint is gone, and reports the damage to its own node', async () => {
    leader.checkpoints.corrupt = 0
    const asked = receiver.client.request('leader', { what: 'chunk', mark: 100, n: 0 }, new AbortController().signal)
    expect(await asked).toEqual({ what: 'gone' })
    expect(leader.damaged).toHaveLength(1)
    expect(leader.fatal).toEqual([])
  })

  it('pins the new checkpoint that replaced a damaged one at the same index', async () => {
    const { signal } = new AbortController()
    const ask = (n: number) => receiver.client.request('leader', { what: 'chunk', mark: 100, n }, signal)
    expect(await ask(0)).toMatchObject({ what: 'chunk', chunks: 1 })
    await leader.hold(100, ['3', '4'], [3, 4])
    expect(await ask(1)).toMatchObject({ what: 'chunk', chunks: 2 })
    expect(leader.source.pinned().map((live) => [...live])).toEqual([[3, 4]])
    await leader.hold(200, ['5'], [5])
    expect(await ask(0)).toMatchObject({ what: 'chunk', chunks: 2 })
  })

  it('cannot answer a query that went to another node', async () => {
    const controller = new AbortController()
    const asked = receiver.client.request('nobody', { what: 'chunk', mark: 100, n: 0 }, controller.signal)
    const { id } = wire.requests[0]!.request
    receiver.client.onResponse('leader', { id, answer: { what: 'gone' } })
    receiver.client.onResponse('nobody', { id, answer: { what: 'entries', covered: 0, entries: [] } })
    await rest()
    controller.abort()
    expect(await asked).toBeUndefined()
  })
})
