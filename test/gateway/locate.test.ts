/** The queries `list` and `locate` on a log that is read an entry at a time. */
import { describe, expect, it } from 'vitest'
import { systemClock } from '../../node/base/clock.ts'
import { listMessages } from '../../node/gateway/queries/list.ts'
import { locateMessages } from '../../node/gateway/queries/locate.ts'
import { BodyReader } from '../../node/replica/body-reader.ts'
import { EntryType } from '../../raft/index.ts'
import type { QueryRequest } from '../../wire/frames/queries.ts'
import type { MessagePage, MessageRef } from '../../wire/model/queued-message.ts'
import { scene } from '../machine/support/scene.ts'
import { World } from '../machine/support/world.ts'

type Request = QueryRequest<'list'> & QueryRequest<'locate'> & { what: 'list' | 'locate' }

function withLog() {
  const made = scene(new World())
  const { world } = made
  const reads: number[] = []
  const entry = (index: number) => ({ index, term: 1, type: EntryType.command, data: world.entries[index - 1]! })
  const readEntries = async (from: number) =>
    reads.push(from) > 0 && from <= world.entries.length ? [entry(from)] : []
  const log = { entry, readEntries, appliedIndex: () => world.entries.length, recover: () => {} }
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
  return { ...made, reads, ask, ref, locate }
}

describe('locate', () => {
  it('finds the copy of a frame that took effect, among copies that were sent again', async () => {
    const { world, client, locate, ref } = withLog()
    const frame = client.publishFrame('#q', '#q')
    for (let copy = 0; copy < 9; copy++) world.apply(frame)
    expect(await locate(ref(4), ref(3), ref(4), ref(99))).toEqual([3, 4])
  })

  it('finds the message of a session that seldom publishes', async () => {
    const { world, client, locate, ref } = withLog()
    const other = world.open()
    for (let i = 0; i < 40; i++) (i === 7 ? client : other).publish('#q')
    expect(await locate(ref(3))).toEqual([3])
  })

  it('needs few reads for a publisher that has stopped long ago', async () => {
    const { world, client, locate, ref, reads } = withLog()
    for (let i = 0; i < 1000; i++) i < 200 ? client.publish('#q') : world.advance(0)
    expect(await locate(ref(150))).toEqual([150])
    expect(reads.length).toBeLessThan(20)
  })

  it('stops looking for a message that is gone where its publisher has seen the outcome', async () => {
    const { world, client, locate, ref, reads } = withLog()
    client.publish('nowhere')
    client.seen = 3
    for (let i = 0; i < 200; i++) client.publish('#q')
    expect(await locate(ref(3))).toEqual([])
    expect(reads.length).toBeLessThan(world.entries.length / 10)
  })

  it('stops looking for a run of a schedule at a later run', async () => {
    const { world, client, locate, reads } = withLog()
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
    const { world, client, locate, ref, reads } = withLog()
    const other = world.open()
    client.publish('nowhere')
    for (let i = 0; i < 600; i++) other.publish(i % 10 === 0 && i < 10 * length ? '#q' : 'nowhere')
    world.advance(0)
    expect(await locate(ref(3))).toEqual([])
    expect(reads.length).toBeLessThanOrEqual(2 * length)
  })

  it('finds a dedup id whatever its destination, until the cluster forgets it', async () => {
    const { world, client, locate } = withLog()
    const attributes = ['a b', 'b', 'b', 'c'].map((dedupId) => ({ dedupId, dedupMs: 500 }))
    world.apply({ ...client.publishFrame('x.1', 'x.2', '*amq.topic\0x.3', '#q'), attributes })
    const found = await Promise.all(['a b', 'b', 'c', 'a'].map((dedupId) => locate({ dedupId })))
    expect(found).toEqual([[3], [4, 5], [6], []])
    world.advance(500)
    expect(await locate({ dedupId: 'b' })).toEqual([])
  })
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
