// @isolated
import { describe, expect, it, vi } from 'vitest'
import { encodeEntry, messagePosition } from '../../node/machine/entry/entry.ts'
import { BodyReader, type EntrySource, MessageReader } from '../../node/replica/body-reader.ts'
import { type Entry, EntryType } from '../../raft/index.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'

function publishFrame(session: number, sequence: number, messages: readonly (readonly [string, string])[]): Uint8Array {
  const builder = new PublishFrameBuilder()
  for (const [topic, text] of messages) builder.add(topic, new TextEncoder().encode(text))
  return builder.finish({ group: 0, session, epoch: 1, sequence, seen: 0 })
}

function entry(index: number, wallMs: number, frames: readonly Uint8Array[]): Entry {
  return { index, term: 1, type: EntryType.command, data: encodeEntry({ timeMs: 0, wallMs }, frames) }
}

describe('reading messages out of entries', () => {
  const first = entry(5, 100, [
    publishFrame(7, 40, [
      ['a', 'one'],
      ['b', ''],
      ['a', 'three'],
    ]),
    publishFrame(8, 1, [['c.d', 'four']]),
  ])
  const second = entry(6, 200, [publishFrame(7, 43, [['b', 'five']])])

  it('finds each message by frame and position, with its id, topic, time and attempt, in any order', () => {
    const reader = new MessageReader()
    const read = (from: Entry, frame: number, i: number, attempt: number) => {
      const { message, ...rest } = reader.read(from, messagePosition(frame, i), attempt)!
      return { ...rest, text: new TextDecoder().decode(message) }
    }
    expect([
      read(first, 0, 2, 1),
      read(first, 0, 1, 1),
      read(first, 1, 0, 3),
      read(second, 0, 0, 1),
      read(first, 0, 0, 2),
    ]).toEqual([
      { session: 7, sequence: 42, wallMs: 100, topic: 'a', attempt: 1, text: 'three' },
      { session: 7, sequence: 41, wallMs: 100, topic: 'b', attempt: 1, text: '' },
      { session: 8, sequence: 1, wallMs: 100, topic: 'c.d', attempt: 3, text: 'four' },
      { session: 7, sequence: 43, wallMs: 200, topic: 'b', attempt: 1, text: 'five' },
      { session: 7, sequence: 40, wallMs: 100, topic: 'a', attempt: 2, text: 'one' },
    ])
  })

  it('reads the table of topics once for each frame, even if the topic changes with every message', () => {
    const topics = 4000
    const messages = Array.from({ length: 2 * topics }, (_, i) => [`t${(i * 37) % topics}`, ''] as const)
    const many = entry(7, 0, [publishFrame(1, 1, messages)])
    const reader = new MessageReader()
    reader.read(many, messagePosition(0, 0), 1)
    const reads = vi.spyOn(DataView.prototype, 'getUint16')
    try {
      const found = messages.map((_, i) => reader.read(many, messagePosition(0, i), 1)!.topic)
      expect(found).toEqual(messages.map(([topic]) => topic))
      // Each message reads the number of its topic. Apart from that, each topic is read once.
      expect(reads.mock.calls.length).toBeLessThanOrEqual(messages.length + topics)
    } finally {
      reads.mockRestore()
    }
  })

  it('takes linear time if each message of a frame goes to another client, whose reader starts anew', () => {
    const topicsOf = (name: string) => Array.from({ length: 1000 }, (_, i) => `${name}.${i}`)
    const frameOf = (name: string) =>
      publishFrame(
        1,
        1,
        topicsOf(name).map((topic) => [topic, '']),
      )
    const many = entry(7, 0, [frameOf('inbox'), frameOf('notices')])
    const reads = vi.spyOn(DataView.prototype, 'getUint16')
    try {
      for (const [frame, topics] of [topicsOf('inbox'), topicsOf('notices')].entries()) {
        reads.mockClear()
        expect(topics.map((_, i) => new MessageReader().read(many, messagePosition(frame, i), 1)!.topic)).toEqual(
          topics,
        )
        expect(reads.mock.calls.length).toBeLessThan(20 * topics.length)
      }
    } finally {
      reads.mockRestore()
    }
  })
})

describe('bodies', () => {
  /** A log whose reads the test answers by hand. The entries in `recent` are in memory. */
  function source(recent: readonly Entry[], stored: readonly Entry[], appliedIndex = 1_000_000) {
    const reads: { from: number; answer: () => void }[] = []
    const recoveries: { index: number; done: (isHeld: boolean) => void }[] = []
    const port: EntrySource = {
      entry: (index) => recent.find((one) => one.index === index),
      appliedIndex: () => appliedIndex,
      readEntries: (from) =>
        new Promise((resolve) => {
          const answer = () => resolve(stored.filter(({ index }) => index >= from).slice(0, 3))
          reads.push({ from, answer })
        }),
      recover: (index, done) => void recoveries.push({ index, done }),
    }
    return { port, reads, recoveries }
  }
  const stored = Array.from({ length: 20 }, (_, i) => entry(i + 1, 0, [publishFrame(1, i + 1, [['t', `${i}`]])]))
  const rejectAll = (error: unknown) => {
    throw error
  }

  it('come from memory without a read if they are there', () => {
    const { port, reads } = source(stored.slice(10), stored)
    expect(new BodyReader(port, rejectAll).get(11)).toBe(stored[10])
    expect(reads).toEqual([])
  })

  it('are read ahead, so that the next ones of a backlog are in memory', async () => {
    const { port, reads } = source([], stored)
    const bodies = new BodyReader(port, rejectAll)
    expect(bodies.get(4)).toBeUndefined()
    const fetched = new Promise((resolve) => bodies.fetch(4, resolve))
    reads[0]!.answer()
    expect(await fetched).toBe(true)
    expect([4, 5, 6, 7].map((index) => bodies.get(index)?.index)).toEqual([4, 5, 6, undefined])
  })

  it('leave the cache when nobody has asked for one during a whole period', async () => {
    const { port, reads } = source(stored.slice(10), stored)
    const bodies = new BodyReader(port, rejectAll)
    const fetched = new Promise((resolve) => bodies.fetch(4, resolve))
    reads[0]!.answer()
    await fetched
    bodies.get(4)
    bodies.dropUnused()
    expect(bodies.get(5)?.index).toBe(5)
    bodies.dropUnused()
    bodies.get(11)
    bodies.dropUnused()
    expect(bodies.get(6)).toBeUndefined()
  })

  it('are not cached if their entries are not applied yet, since another leader may replace these', async () => {
    const { port, reads } = source([], stored, 5)
    const bodies = new BodyReader(port, rejectAll)
    const fetched = new Promise((resolve) => bodies.fetch(4, resolve))
    reads[0]!.answer()
    expect(await fetched).toBe(true)
    expect([4, 5, 6].map((index) => bodies.get(index)?.index)).toEqual([4, 5, undefined])
  })

  it('are cached if they are needed while their entry is being applied', async () => {
    const { port, reads } = source([], stored, 5)
    const bodies = new BodyReader(port, rejectAll)
    const fetched = new Promise((resolve) => bodies.fetch(6, resolve))
    reads[0]!.answer()
    expect(await fetched).toBe(true)
    expect([6, 7].map((index) => bodies.get(index)?.index)).toEqual([6, undefined])
  })

  it('are read by a few reads at a time, and one read serves all consumers that wait for it', async () => {
    const { port, reads } = source([], stored)
    const bodies = new BodyReader(port, rejectAll)
    const done: number[] = []
    const all = [1, 1, 8, 15].map(
      (index) => new Promise<void>((resolve) => bodies.fetch(index, () => resolve(void done.push(index)))),
    )
    expect(reads.map(({ from }) => from)).toEqual([1, 8])
    reads[0]!.answer()
    await Promise.all(all.slice(0, 2))
    expect(done).toEqual([1, 1])
    expect(reads.map(({ from }) => from)).toEqual([1, 8, 15])
    reads[1]!.answer()
    reads[2]!.answer()
    await Promise.all(all)
  })

  it('need no read of their own if they came with another one', async () => {
    const { port, reads } = source([], stored)
    const bodies = new BodyReader(port, rejectAll)
    const all = [1, 8, 2].map((index) => new Promise((resolve) => bodies.fetch(index, resolve)))
    reads[0]!.answer()
    reads[1]!.answer()
    expect(await Promise.all(all)).toEqual([true, true, true])
    expect(reads.map(({ from }) => from)).toEqual([1, 8])
  })

  it('are fetched from peers if this node lacks them, and others are read meanwhile', async () => {
    const held = stored.filter(({ index }) => index !== 4)
    const { port, reads, recoveries } = source([], held)
    const bodies = new BodyReader(port, rejectAll)
    const missing = new Promise((resolve) => bodies.fetch(4, resolve))
    const other = new Promise((resolve) => bodies.fetch(9, resolve))
    reads[0]!.answer()
    reads[1]!.answer()
    expect(await other).toBe(true)
    expect(recoveries.map(({ index }) => index)).toEqual([4])
    expect(bodies.get(5)).toBe(stored[4])
    // The body has come from a peer, so the log is read once more.
    held.splice(3, 0, stored[3]!)
    recoveries[0]!.done(true)
    expect(reads).toHaveLength(3)
    reads[2]!.answer()
    expect(await missing).toBe(true)
    expect(bodies.get(4)).toBe(stored[3])
  })

  it('are not waited for if their messages are gone', async () => {
    const { port, reads, recoveries } = source([], [])
    const bodies = new BodyReader(port, rejectAll)
    const gone = new Promise((resolve) => bodies.fetch(4, resolve))
    reads[0]!.answer()
    await Promise.resolve().then(() => {})
    recoveries[0]!.done(false)
    expect(await gone).toBe(false)
    expect(reads).toHaveLength(1)
  })

  it('report a failed read instead of leaving a consumer waiting', async () => {
    const failure = new Error('bad sector')
    const port: EntrySource = { ...source([], []).port, readEntries: () => Promise.reject(failure) }
    const told = await new Promise((resolve) => new BodyReader(port, resolve).fetch(1, () => resolve('fetched')))
    expect(told).toBe(failure)
  })

  describe('that a consumer reads one after another', () => {
    const KIB = 1024
    const COUNT = 8 * 1024
    const log = Array.from({ length: COUNT }, (_, i): Entry => {
      return { index: i + 1, term: 1, type: EntryType.command, data: new Uint8Array(KIB) }
    })

    /** Reads every `step`th entry as a consumer does. Returns how often the log was read, and how much of it. */
    async function readEach(step: number): Promise<{ reads: number; kibs: number; wanted: number }> {
      const read = { reads: 0, kibs: 0, wanted: 0 }
      const { port } = source([], [])
      const readEntries = (from: number, bytesMax: number) => {
        const entries = log.slice(from - 1, from - 1 + Math.max(1, bytesMax / KIB))
        read.reads++
        read.kibs += entries.length
        return Promise.resolve(entries)
      }
      const bodies = new BodyReader({ ...port, readEntries }, rejectAll)
      for (let index = 1; index <= COUNT; index += step) {
        read.wanted++
        expect((await bodies.entryAt(index))?.index).toBe(index)
      }
      return read
    }

    it('take ever longer reads if the queue has most messages of the log', async () => {
      for (const step of [1, 3]) expect((await readEach(step)).reads).toBeLessThan(15)
    })

    it('take short reads if other queues have most messages, so that a message costs the same beside any number', async () => {
      const { kibs, wanted } = await readEach(1_000)
      expect(kibs / wanted).toBeLessThanOrEqual(64)
    })
  })
})
