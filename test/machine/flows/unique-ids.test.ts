/** Unique jobs that leave their queue and return. The machine is restored from a checkpoint after every entry. */
import { expect, it } from 'vitest'
import { DedupMode } from '../../../wire/message/attributes.ts'
import { fc, runs } from '../../support/property.ts'
import { pipelineFrame } from '../redis/client.ts'
import { scene } from '../support/scene.ts'
import { flowFrame } from './frames.ts'

const unique = (dedupId: string) => ({ dedupId, dedupMode: DedupMode.untilEnded })

it('a resumed root holds its id again', () => {
  const { world, client } = scene()
  for (const queue of ['parents', 'children']) client.control({ type: 'declareQueue', queue })
  const held = () => world.machine.inspect(({ dedup }) => dedup.accounts.held.ids)
  const { session, sequence } = client
  world.apply(Object.assign(flowFrame(client, 'parents', ['children']), { attributes: [unique('a'), {}] }))
  client.settle(client.receive('children').consumer, 1, 1, 'rejected')
  expect(held()).toBe(0)
  client.control({ type: 'resumeFlow', queue: 'parents', session, sequence })
  expect(held()).toBe(1)
})

it('an id counts in its own queue and in the first list that a Redis worker moves its job to', async () => {
  const names = ['a', 'b', 'c'] as const
  const name = fc.constantFrom(...names)
  const action = fc.constantFrom(
    'send',
    'send',
    'send',
    'move',
    'move',
    'move',
    'move',
    'pop',
    'purgeQueue',
    'deleteQueue',
  )
  const property = fc.property(fc.array(fc.tuple(action, name, name), { minLength: 30, maxLength: 30 }), (steps) => {
    const { world, client } = scene()
    for (const queue of names) client.control({ type: 'declareQueue', queue })
    type List = { id: string; origin: List | undefined }[]
    const lists = { a: [] as List, b: [] as List, c: [] as List }
    const holders = () => Object.values(lists).flatMap((list) => list.filter(({ origin }) => origin))
    for (const [type, queue, other] of steps) {
      const list = lists[queue]
      if (type === 'send') {
        world.apply({ ...client.publishFrame(`#${queue}`), attributes: [unique(other)] })
        if (!holders().some(({ id, origin }) => id === other && origin === list)) list.push({ id: other, origin: list })
      } else if (type === 'move' || type === 'pop') {
        const to = type === 'move' && { to: { name: other, end: 'right' } as const }
        const frame = pipelineFrame(client, [
          { operations: [{ type: 'pop', name: queue, end: 'left', max: 1, ...to }] },
        ])
        client.sequence += frame.topics.length
        world.apply(frame)
        const job = list.shift()
        if (job && to) lists[other].push(job)
        if (job && queue !== other && job.origin !== list && job.origin !== lists[other]) job.origin = undefined
      } else {
        client.control({ type, queue })
        client.control({ type: 'declareQueue', queue })
        list.length = 0
        if (type === 'deleteQueue') lists[queue] = []
      }
      expect(world.machine.queues.stats(queue)!.ready).toBe(lists[queue].length)
      expect(world.machine.inspect(({ dedup }) => dedup.accounts.held.ids)).toBe(holders().length)
    }
  })
  await fc.assert(property, { numRuns: runs(20), endOnFailure: true })
})
