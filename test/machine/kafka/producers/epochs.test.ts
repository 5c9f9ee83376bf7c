/** An epoch for each transaction (KIP-890). The machine is restored from a checkpoint after every entry. */
import { expect, it } from 'vitest'
import { PRODUCER_EPOCH_MAX } from '../../../../node/machine/base/constants.ts'
import { kafkaOf } from '../../../../node/machine/kafka/state/kafka.ts'
import type { NamedProducer } from '../../../../wire/frames/control.ts'
import { quotaScene } from '../../quotas/scene.ts'
import { codeOf, resultOf, World } from '../../support/world.ts'
import { producerScene } from './scene.ts'

function epochScene(world?: World, version?: number) {
  const scene = producerScene({}, world, version)
  const producer = scene.transactional()
  return {
    ...scene,
    producer,
    first: producer.named,
    write: ({ producer: id, epoch }: NamedProducer) =>
      scene.send(1, { producer: { id, epoch, sequence: 0, isTransactional: true, addsPartition: true } }),
    /** Returns the identity for the next transaction, or the code of the rejection. */
    end(named: NamedProducer, commit: boolean, raisesEpoch = true) {
      const effects = scene.client.control({ type: 'endTransaction', ...named, commit, raisesEpoch })
      return codeOf(effects) === 'ok' ? { ...named, ...resultOf(effects) } : codeOf(effects)
    },
  }
}

it('Delayed requests of one transaction do not affect the next', () => {
  const { first, write, end, read } = epochScene()
  const second = { ...first, epoch: 1 }
  expect([write(first), end(first, true), write(first), write(second)]).toEqual([0, second, 'Fenced', 2])
  expect([end(first, true), end(second, false), read()]).toEqual(['Fenced', { ...first, epoch: 2 }, [0]])
})

it('A commit can be repeated by a client without KIP-890, as Flink does after a restart', () => {
  const { first, write, end } = epochScene()
  write(first)
  const second = end(first, true)
  expect([end(first, true), end(first, true, false), end(first, false)]).toEqual([second, second, 'Precondition'])
})

it('After a timeout, a producer cannot commit, but continues once it has aborted', () => {
  const { world, first, write, end, transactional } = epochScene()
  write(first)
  world.advance(60_000)
  expect([end(first, true), end(first, false, false)]).toEqual(['Fenced', 'Fenced'])
  const second = end(first, false) as NamedProducer
  expect(write(second)).toBe(2)
  transactional()
  expect(end(second, false)).toBe('Fenced')
})

it('A producer gets a new id when its epochs are used up, also from a repeated request', () => {
  const { world, client, first, write, end, read } = epochScene(new World())
  const last = { ...first, epoch: PRODUCER_EPOCH_MAX - 1 }
  world.machine.inspect((state) => Object.assign(kafkaOf(state).producers.get(first.producer)!, { epoch: last.epoch }))
  write(last)
  const next = end(last, true) as NamedProducer
  expect([next.producer > last.producer, next.epoch, end(last, true)]).toEqual([true, 0, next])
  expect(next).toMatchObject(resultOf(client.control({ type: 'initProducer', ...last, timeoutMs: 1000 })))
  expect([write(last), write(next), end(last, true), read()]).toEqual(['UnknownProducer', 2, 'UnknownProducer', [0]])
})

it('Machine version 5 keeps the epoch', () => {
  const { client, producer, first } = epochScene(undefined, 5)
  producer.send(1)
  client.control({ type: 'endTransaction', ...first, commit: true, raisesEpoch: true })
  expect(producer.send(1)).toBe(2)
})

it("The partitions, groups and offsets of an open transaction count toward its user's quota of producers", () => {
  const { ann, declare, used } = quotaScene({ producers: 4 })
  declare('t')
  const named = {
    name: 'a',
    ...resultOf(ann.control({ type: 'initProducer', name: 'a', timeoutMs: 60_000 })),
  } as NamedProducer
  const add = (stream: string, group: string) =>
    codeOf(ann.control({ type: 'addToTransaction', ...named, partitions: [[stream, 0]], group }))
  const commit = (stream: string) => {
    const offsets = [{ stream, partition: 0, offset: 0, metadata: '' }]
    return codeOf(
      ann.control({ type: 'commitInTransaction', ...named, group: 'g', member: '', generation: -1, offsets }),
    )
  }
  expect([add('s', 'g'), commit('s'), commit('s'), used('producers')]).toEqual(['ok', 'ok', 'ok', 4])
  expect([add('t', 'g'), add('s', 'h'), commit('t')]).toEqual(Array(3).fill('LimitExceeded'))
  expect([codeOf(ann.control({ type: 'endTransaction', ...named, commit: true })), used('producers')]).toEqual([
    'ok',
    1,
  ])
})

it('A batch that adds its partition counts toward the quota of producers, and begins no transaction beyond it', () => {
  const { world, client, send, transactional } = producerScene({ partitions: 2 })
  const allow = (producers: number) =>
    client.control({ type: 'setUser', user: 'ann', rights: { write: ['#'] }, quotas: { producers } })
  allow(4)
  const from = world.open({ user: 'ann' })
  const { named } = transactional('a', 60_000, from)
  const write = (partition: number, epoch: number) => [
    send(1, {
      from,
      partition,
      producer: { id: named.producer, epoch, sequence: 0, isTransactional: true, addsPartition: true },
    }),
    world.machine.users.usage('ann').producers,
  ]
  expect([...write(0, 0), ...write(1, 0)]).toEqual([0, 3, 'LimitExceeded', 3])
  from.control({ type: 'endTransaction', ...named, commit: true, raisesEpoch: true })
  allow(2)
  expect(write(0, 1)).toEqual(['LimitExceeded', 2])
  expect(codeOf(from.control({ type: 'endTransaction', ...named, epoch: 1, commit: true }))).toBe('Precondition')
})
