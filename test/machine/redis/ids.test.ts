/** The Redis ids of a stream that other protocols write too. */
import { describe, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { ID_MAX, idText } from '../../../wire/redis/entry-id.ts'
import type { Operation } from '../../../wire/redis/operations.ts'
import type { Results } from '../../../wire/redis/results.ts'
import { fc, runs } from '../../support/property.ts'
import { producerScene } from '../kafka/producers/scene.ts'
import type { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf } from '../support/world.ts'
import { pipelineFrame, pipelineResultOf } from './client.ts'

const name = 's'

function stream(version?: number, declaration = {}) {
  const made = producerScene(declaration, undefined, version)
  const { world, client } = made
  const run = (operation: Operation) => {
    const frame = pipelineFrame(client, [{ operations: [operation] }])
    client.sequence += frame.topics.length
    const { results, stop } = pipelineResultOf(world.apply(frame))!
    return results[0]?.[0] ?? stop
  }
  return {
    ...made,
    run,
    xadd: (id: bigint, to = name) => run({ type: 'append', name: to, count: 1, creates: true, id: idText(id) }),
    info: () => run({ type: 'inspect', name, depth: 1 }) as Results['inspect'],
    ids() {
      const { ranges } = run({ type: 'range', name, from: '0-0', to: idText(ID_MAX), max: 100 }) as Results['range']
      return ranges.flatMap(({ id, count }) => Array.from({ length: count }, (_, i) => id! + BigInt(i)))
    },
  }
}

describe('The last generated id', () => {
  it.for([
    ['a commit', true],
    ['an abort', false],
    ['an open transaction', undefined],
  ] as const)('is that of the last entry after %s, and a new group starts there', ([, commit]) => {
    const { send, transactional, run, info, ids } = stream()
    send(1)
    const producer = transactional()
    producer.send(2)
    if (commit !== undefined) producer.end(commit)
    run({ type: 'createGroup', name, group: 'g', creates: false })
    const lastId = ids().at(-1)
    expect(info()).toMatchObject({ lastId, groups: [{ lastId }] })
  })

  it.for(['trim', 'erase'] as const)('stays when the operation %s removes that entry', (type) => {
    const { transactional, run, info, ids } = stream()
    const producer = transactional()
    producer.send(2)
    producer.end(true)
    const last = ids().at(-1)!
    run({ type: 'createGroup', name, group: 'g', creates: false })
    run(type === 'trim' ? { type, name, length: 0 } : { type, name, ids: [idText(last)] })
    expect(ids()).not.toContain(last)
    expect(info().lastId).toBe(last)
  })

  it.for([
    ['open', undefined],
    ['aborted', false],
  ] as const)('stays when a trim removes that entry in front of an %s transaction', ([, commit]) => {
    const { send, transactional, run, info, ids } = stream()
    send(2)
    const last = ids().at(-1)
    const producer = transactional()
    producer.send(2)
    run({ type: 'createGroup', name, group: 'g', creates: false })
    expect(run({ type: 'trim', name, length: 0 })).toEqual({ count: 2 })
    if (commit !== undefined) producer.end(commit)
    expect(info().lastId).toBe(last)
  })

  it('stays when the retention removes that entry for the records of a transaction', () => {
    const { send, transactional, info, ids } = stream(undefined, { retention: { count: 2 } })
    send(1)
    const [last] = ids()
    transactional().send(2)
    expect([ids(), info().lastId]).toEqual([[], last])
  })

  it.for([
    ['a commit', true, 5n],
    ['an abort', false, 0n],
  ] as const)('stays when a trim follows %s of records that were sealed already', ([, commit, added]) => {
    const { world, declare, transactional, xadd, run, info } = stream()
    declare('s', { segmentBytes: limits.segmentBytesMin })
    const id = ID_MAX / 2n
    xadd(id)
    const producer = transactional()
    producer.send(5, { size: limits.segmentBytesMin })
    expect(world.machine.inspect((state) => state.streams.get(name)!.partitions[0]!.tail.ranges)).toBe(0)
    producer.end(commit)
    run({ type: 'trim', name, length: 0 })
    expect(info()).toMatchObject({ length: 0, lastId: id + added })
  })

  it('is that of the newest readable message when transactions overlap and their records are sealed', async () => {
    const step = fc.oneof(
      fc.record({ type: fc.constant('send'), producer: fc.nat(3) }),
      fc.record({ type: fc.constantFrom('commit', 'abort'), producer: fc.nat(2) }),
    )
    const property = fc.property(fc.array(step, { minLength: 6, maxLength: 14 }), (steps) => {
      const { declare, send, transactional, xadd, info } = stream()
      declare('s', { segmentBytes: limits.segmentBytesMin })
      const firstId = ID_MAX / 2n
      xadd(firstId)
      const producers = ['a', 'b', 'c'].map((each) => transactional(each))
      /** For each offset: whether it is a confirmed message, or the producer whose open transaction has it. */
      let offsets: (boolean | number)[] = [true]
      for (const { type, producer } of steps) {
        if (type === 'send') {
          ;(producers[producer]?.send ?? send)(1, { size: limits.segmentBytesMin })
          offsets.push(producer < producers.length ? producer : true)
        } else if (offsets.includes(producer)) {
          producers[producer]!.end(type === 'commit')
          offsets = [...offsets.map((each) => (each === producer ? type === 'commit' : each)), false]
        }
        const stable = [...offsets, 0].findIndex((each) => typeof each === 'number')
        expect(info().lastId).toBe(firstId + BigInt(offsets.slice(0, stable).lastIndexOf(true)))
      }
    })
    const overlap = [0, 1].map((producer) => ({ type: 'send', producer }))
    const commits = [1, 0].map((producer) => ({ type: 'commit', producer }))
    await fc.assert(property, { numRuns: runs(100), examples: [[[...overlap, ...commits]]] })
  })
})

describe('A stream whose ids are used up', () => {
  it.for([ID_MAX, ID_MAX - 1n])('refuses the messages of other protocols after the id %s', (id) => {
    const { world, client, declare, send, run, xadd, ids } = stream()
    declare('s', { bind: ['s', 'other'] })
    expect(xadd(id)).toEqual({ id })
    const published = world.apply(client.publishFrame('s'))
    expect(published).toContainEqual(expect.objectContaining({ type: 'outcome' }))
    expect(JSON.stringify(published)).toContain("the stream 's' has no ids left")
    expect([codeOf(published), send(2)]).toEqual(['LimitExceeded', 'LimitExceeded'])
    expect(run({ type: 'append', name: 'other', count: 2, creates: true })).toMatchObject({ code: 'LimitExceeded' })
    expect(ids()).toEqual([id])
  })

  it('refuses them also if the XADD was before machine version 6', () => {
    const { world, send, xadd } = stream(5)
    xadd(ID_MAX)
    expect(send(1)).toBe(1)
    ;(world as MirroredWorld).raise(MACHINE_VERSION)
    expect(send(1)).toBe('LimitExceeded')
  })

  it('gets no marker, and no records of a transaction that began before the stream was bound', () => {
    const { world, declare, transactional, xadd, ids } = stream()
    declare('t')
    xadd(ID_MAX)
    const producer = transactional()
    producer.add()
    producer.send(2, { stream: 't' })
    declare('s', { bind: ['s', 't'] })
    producer.end(true)
    world.advance(1)
    expect([ids(), world.machine.streams.info(name)!.partitions[0]!.next]).toEqual([[ID_MAX], 1])
    expect(xadd(ID_MAX)).toEqual({ failure: 'noIdsLeft' })
  })

  it.for(['delayed', 'transactional'])('cannot come about while a %s message needs an id', (kind) => {
    const { world, client, transactional, xadd } = stream()
    if (kind === 'delayed') world.apply({ ...client.publishFrame('s'), attributes: [{ delayMs: 1000 }] })
    else transactional().send(1)
    expect(xadd(ID_MAX)).toMatchObject({ code: 'Precondition' })
  })
})
