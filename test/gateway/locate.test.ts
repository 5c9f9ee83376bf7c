/** The queries `list` and `locate` on a log that is read an entry at a time. */
import { describe, expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { findMessage } from '../../node/gateway/queries/find.ts'
import { listMessages } from '../../node/gateway/queries/list.ts'
import { locateMessages } from '../../node/gateway/queries/locate.ts'
import { SESSION_ROWS_MAX } from '../../node/machine/base/publish-index.ts'
import { BodyReader } from '../../node/replica/body-reader.ts'
import { EntryType } from '../../raft/index.ts'
import type { QueryRequest } from '../../wire/frames/queries.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { MessagePage, MessageRef } from '../../wire/model/queued-message.ts'
import { bytesOf, restoredFrom } from '../machine/support/checkpoints.ts'
import { scene } from '../machine/support/scene.ts'
import { World } from '../machine/support/world.ts'

type Request = QueryRequest<'list'> & QueryRequest<'locate'> & { what: 'list' | 'locate' }

function withLog(version = MACHINE_VERSION) {
  const made = scene(new World(), version)
  const { world } = made
  const reads: number[] = []
  const entry = (index: number) => ({ index, term: 1, type: EntryType.command, data: world.entries[index - 1]! })
  const readEntries = async (from: number) =>
    reads.push(from) > 0 && from <= world.entries.length ? [entry(from)] : []
  const log = { entry: () => undefined, readEntries, appliedIndex: () => world.entries.length, recover: () => {} }
  const bodies = new BodyReader(log, (error) => expect.fail(String(error)))
  const source = {
    machine: world.machine,
    bodies,
    partitions: { read: () => expect.fail('there is no stream') },
    clock: systemClock,
  }
  /** Follows `next` to the end. Returns the sequences in each answer that has any. */
  const ask = async (query: Request) => {
    const pages: MessagePage[] = []
    do {
      const after = pages.at(-1)?.next
      const answer = query.what === 'list' ? listMessages : locateMessages
      pages.push((await answer(source, { name: 'q', ...query, ...(after && { after }) }, {}))!)
    } while (pages.at(-1)!.next !== undefined)
    return pages.map(({ messages }) => messages.map(({ sequence }) => sequence)).filter(({ length }) => length > 0)
  }
  made.client.queue('q', 'x.*')
  const ref = (sequence: number) => ({ session: made.client.session, sequence })
  const locate = async (...messages: MessageRef[]) => (await ask({ what: 'locate', messages })).flat().sort()
  return { ...made, source, reads, ask, ref, locate }
}

describe.each([9, MACHINE_VERSION])('locate, for messages of machine version %i', (version) => {
  it('finds the copy of a frame that took effect, among copies that were sent again', async () => {
    const { world, client, locate, ref } = withLog(version)
    const frame = client.publishFrame('#q', '#q')
    for (let copy = 0; copy < 9; copy++) world.apply(frame)
    expect(await locate(ref(4), ref(3), ref(4), ref(99))).toEqual([3, 4])
  })

  it('finds the message of a session that seldom publishes', async () => {
    const { world, client, locate, ref } = withLog(version)
    const other = world.open()
    for (let i = 0; i < 40; i++) (i === 7 ? client : other).publish('#q')
    expect(await locate(ref(3))).toEqual([3])
  })

  it('needs few reads for a publisher that has stopped long ago', async () => {
    const { world, client, locate, ref, reads } = withLog(version)
    for (let i = 0; i < 1000; i++) i < 200 ? client.publish('#q') : world.advance(0)
    expect(await locate(ref(150))).toEqual([150])
    expect(reads.length).toBeLessThan(20)
  })

  it('stops looking for a message that is gone where its publisher has seen the outcome', async () => {
    const { world, client, locate, ref, reads } = withLog(version)
    client.publish('nowhere')
    client.seen = 3
    for (let i = 0; i < 200; i++) client.publish('#q')
    expect(await locate(ref(3))).toEqual([])
    expect(reads.length).toBeLessThan(world.entries.length / 10)
  })

  it('stops looking for a run of a schedule at a later run', async () => {
    const { world, client, locate, reads } = withLog(version)
    client.control({ type: 'setSchedule', schedule: 'tick', everyMs: 1000, queue: 'q', message: 'AAE=' })
    const message = { destination: '#q', bytes: Uint8Array.of(0, 1), attributes: {} }
    for (let i = 0; i < 200; i++) {
      const { id, revision, runs, dueMs, isPlanned } = world.machine.schedules.get('tick')!
      const times = { dueMs, scheduledForMs: dueMs, nextMs: dueMs + 1000 }
      world.advance(2000)
      world.apply({
        kind: 'fire',
        session: id,
        epoch: revision,
        sequence: runs + 1,
        ...times,
        ...(isPlanned && { message }),
      })
      if (runs === 0) client.control({ type: 'purgeQueue', queue: 'q' })
    }
    const session = world.machine.schedules.get('tick')!.id
    expect(await locate({ session, sequence: 1 })).toEqual([])
    expect(reads.length).toBeLessThan(30)
    expect(await locate({ session, sequence: 2 })).toEqual([2])
  })

  it.each([0, 1, 60])('skips the entries that a queue of %i messages does not refer to', async (length) => {
    const { world, client, locate, ref, reads } = withLog(version)
    const other = world.open()
    client.publish('nowhere')
    for (let i = 0; i < 600; i++) other.publish(i % 10 === 0 && i < 10 * length ? '#q' : 'nowhere')
    world.advance(0)
    expect(await locate(ref(3))).toEqual([])
    expect(reads.length).toBeLessThanOrEqual(2 * length)
  })

  it('finds a dedup id whatever its destination, until the cluster forgets it', async () => {
    const { world, client, locate } = withLog(version)
    const attributes = ['a b', 'b', 'b', 'c'].map((dedupId) => ({ dedupId, dedupMs: 500 }))
    world.apply({ ...client.publishFrame('x.1', 'x.2', '*amq.topic\0x.3', '#q'), attributes })
    const found = await Promise.all(['a b', 'b', 'c', 'a'].map((dedupId) => locate({ dedupId })))
    expect(found).toEqual([[3], [4, 5], [6], []])
    world.advance(500)
    expect(await locate({ dedupId: 'b' })).toEqual([])
  })
})

describe('the message of a quiet client', () => {
  /** The client's message 3 is in the queue, and its message 4 is not. */
  function besideOthers(others: number) {
    const made = withLog()
    const other = made.world.open()
    for (const topic of ['#q', 'nowhere', undefined]) {
      for (let i = 0; i < others; i++) other.publish('#q')
      if (topic !== undefined) made.client.publish(topic)
    }
    return made
  }

  it.each([10, SESSION_ROWS_MAX])('is found in its own entry after a restart, beside %i others', async (others) => {
    const { world, client, source, locate, ref, reads } = besideOthers(others)
    client.control({ type: 'declareStream', stream: 'events', partitions: 1, retention: {} })
    expect(world.machine.streams.count).toBe(1)
    source.machine = restoredFrom(bytesOf(world.machine.checkpoint()))
    expect(await locate(ref(4))).toEqual([])
    expect(reads).toEqual([])
    expect(await locate(ref(4), ref(3))).toEqual([3])
    expect(new Set(reads).size).toBe(1)
  })

  it('is found in all queues without a search of the log', async () => {
    const { source, ref, reads } = besideOthers(100)
    const find = (sequence: number) => findMessage(source.machine, source.bodies, ref(sequence), systemClock)
    expect(await find(3)).toMatchObject({ copies: [{ queue: 'q' }] })
    expect(await find(4)).toMatchObject({ copies: [], isKnown: true })
    expect(new Set(reads).size).toBe(2)
  })
})

it('finds every message of a busy client, also where the index has merged its rows', async () => {
  const { world, client, locate, ref } = withLog()
  const sequences = Array.from({ length: 2 * SESSION_ROWS_MAX }, (_, i) => i + 3)
  for (const sequence of sequences) client.publish(sequence % 3 === 0 ? 'nowhere' : '#q')
  const { from, to } = world.machine.sessions.spanOf(ref(100))
  expect(to - from).toBeGreaterThan(1)
  const sought = sequences.filter((sequence) => sequence % 50 === 0)
  const found = await locate(...sought.map(ref))
  expect(found).toEqual(sought.filter((sequence) => sequence % 3 !== 0).sort())
})

describe('an answer with large messages', () => {
  it('ends after about 1 MiB, and the next one goes on', async () => {
    const { world, client, ask, ref } = withLog()
    world.apply({ ...client.publishFrame('#q', '#q', '#q'), sizes: [500_000, 500_000, 500_000] })
    expect(await ask({ what: 'list' })).toEqual([[3, 4], [5]])
    expect(await ask({ what: 'locate', messages: [3, 4, 5].map(ref), withBodies: true })).toEqual([[3, 4], [5]])
    expect(await ask({ what: 'locate', messages: [3, 4, 5].map(ref) })).toEqual([[3, 4, 5]])
  })
})

describe('invalid fields', () => {
  it.each<Request>([
    { what: 'list', state: 'lost' as never },
    { what: 'list', after: 'delayed_1_2_3_4' },
    { what: 'list', after: 'ready_1_2_x_4' },
    { what: 'locate', messages: [] },
    { what: 'locate', messages: [{ dedupId: 'a' }], after: 'located_1' },
  ])('are refused: %j', async (query) => {
    await expect(withLog().ask(query)).rejects.toMatchObject({ code: 'Validation' })
  })
})
