import { describe, expect, it } from 'vitest'
import { brokenInvariants } from '../invariants/invariants.ts'
import type { TestFrame } from '../support/frames.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { codeOf, World } from '../support/world.ts'

/** Each message for the queue `q` expires at once, and is published on the topic of the stream `s`. */
function archive(given = scene(), settings = {}) {
  const { world, client, configure } = given
  client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['t'], ...settings })
  configure('q', { ttlMs: 0, deadLetter: { topic: 't' } })
  const { id } = world.machine.streams.metadata('s')!
  /** The frames that a leader would propose. */
  const copies = (): TestFrame[] =>
    world.machine.streams.planCopies(id, 10)!.letters.map(({ orderIndex, orderNumber, metadata }) => ({
      kind: 'feed',
      feed: { queue: id, revision: 0, partition: 0, from: orderIndex, next: orderNumber, missed: 0 },
      fed: {
        session: 1,
        sequence: 1,
        publishedMs: 0,
        destination: 't',
        attributes: { key: metadata!.key },
        messages: [new Uint8Array(2)],
      },
    }))
  const counts = () => ({
    waiting: world.machine.streams.deadLetters.count,
    stored: world.machine.streams.counts('s')!.appended,
    kept: given.ready(DEAD_LETTERS)[0],
  })
  return { ...given, copies, counts }
}

describe('dead letters for a stream', () => {
  it('are stored once and in order, whatever several leaders propose, and outlast their queue', () => {
    const { world, client, send, copies, counts } = archive()
    send('q', {}, {}, {})
    client.control({ type: 'deleteQueue', queue: 'q' })
    const [first, second, third] = copies()
    world.apply(second!, first!, first!, third!)
    expect(counts()).toEqual({ waiting: 2, stored: 1, kept: 0 })
    world.apply(first!, second!, third!, third!)
    expect(counts()).toEqual({ waiting: 0, stored: 3, kept: 0 })
  })

  it('never overwrite the values of a store', () => {
    const { client, send, counts } = archive(scene(), { latest: true })
    send('q', { key: 'a' })
    expect(counts()).toEqual({ waiting: 0, stored: 0, kept: 1 })
    expect(codeOf(client.control({ type: 'configureQueue', queue: 'q', settings: { deadLetter: 's' } }))).toBe(
      'Precondition',
    )
  })

  it('go to the default dead-letter queue if the stream has no room for their keys', () => {
    const { world, send, copies, counts } = archive(scene(), { keys: true, maxKeys: 1 })
    send('q', { key: 'a' }, { key: 'b' })
    world.apply(...copies())
    expect(counts()).toEqual({ waiting: 0, stored: 1, kept: 1 })
  })

  it('reach it when their routing has waited for a later entry', () => {
    const { world, client, configure, send, counts, runTimers } = archive(scene(new World()))
    for (let i = 1; i < 100; i++) client.control({ type: 'declareStream', stream: `s${i}`, retention: {}, bind: ['t'] })
    configure('q')
    send('q', ...Array.from({ length: 1500 }, (_, i) => ({ key: `${i}` })))
    expect(world.machine.queues.stats(DEAD_LETTERS)!.delayed).toBeGreaterThan(0)
    runTimers()
    expect(counts()).toEqual({ waiting: 150_000, stored: 0, kept: 0 })
    expect(world.machine.inspect(brokenInvariants)).toEqual([])
  })

  it('keep it from being deleted while a queue names it, and count as its messages', () => {
    const { world, client, configure, send } = archive()
    const remove = (ifEmpty: boolean) => codeOf(client.control({ type: 'deleteStream', stream: 's', ifEmpty }))
    configure('q', { deadLetter: 's' })
    send('q', {})
    expect(remove(false)).toBe('Precondition')
    configure('q', { deadLetter: null })
    expect([remove(true), remove(false), world.machine.streams.deadLetters.count]).toEqual(['Precondition', 'ok', 0])
  })

  it('go to the default dead-letter queue before machine version 6', () => {
    const { send, counts } = archive(scene(undefined, 5))
    send('q', {})
    expect(counts()).toEqual({ waiting: 0, stored: 0, kept: 1 })
  })
})
