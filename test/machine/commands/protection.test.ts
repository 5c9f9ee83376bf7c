/** Protected names: the work of removing a pattern, and random Redis transactions on protected lists and streams. */
import { expect, it } from 'vitest'
import { keyExpiresMs } from '../../../node/machine/redis/rules/key-names.ts'
import { fc, runs } from '../../support/property.ts'
import { Chooser } from '../random/draws.ts'
import { pipelineFrame, RandomRedisClient } from '../redis/client.ts'
import { scene } from '../support/scene.ts'
import { World } from '../support/world.ts'

it('removing a pattern compares no queue with the other patterns, which still protect theirs', () => {
  const { world, client, configure } = scene(new World())
  for (let team = 0; team < 50; team++) client.control({ type: 'protect', pattern: `shop.${team}.#` })
  const names = Array.from({ length: 100 }, (_, i) => `shop.${i % 2}.${i}`)
  for (const name of names) configure(name, { expiresMs: 10 })
  const left = () => {
    world.advance(20)
    world.finish()
    return world.machine.inspect(({ queues }) => names.filter((name) => queues.has(name)))
  }
  expect(left()).toEqual(names)
  client.control({ type: 'unprotect', pattern: 'shop.0.#' })
  expect(world.machine.lastWork!.commands).toBeLessThan(2 * names.length)
  expect(left()).toEqual(names.filter((name) => name.startsWith('shop.1.')))
})

it('no Redis transaction deletes a protected list, stream or group, moves it into memory, or gives it a TTL', async () => {
  const names = { values: ['v'], lists: ['l', 'm'], streams: ['s', 't'] }
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const [random, { world, client: sender }] = [new Chooser(seed), scene(new World())]
    const { machine } = world
    const client = new RandomRedisClient(random, machine, names)
    sender.control({ type: 'protect', pattern: '#' })
    /** Each element of a list, each stream and each group. */
    const contents = (withLists: boolean) =>
      machine.inspect(({ queues, streams }) => [
        ...(withLists ? [...queues.values()] : []).flatMap(({ id, length }) =>
          Array.from({ length }, (_, i) => `list ${id} ${i}`),
        ),
        ...[...streams.values()].flatMap(({ id, redisGroups }) =>
          ['', ...redisGroups.keys()].map((group) => `stream ${id} ${group}`),
        ),
      ])
    for (let step = 0; step < 200; step++) {
      const transaction = random.chance(0.3) ? client.residentTransaction() : client.withIds(client.transaction())
      const before = contents(!transaction.operations.some(({ type }) => type === 'pop' || type === 'remove'))
      sender.sequence = machine.sessions.get(sender.session)!.lastSequence + 1
      client.learn(world.apply(pipelineFrame(sender, [transaction], 600)))
      const after = new Set(contents(true))
      expect(before.filter((each) => !after.has(each))).toEqual([])
      const objects = machine.inspect(({ queues, streams }) => [...queues.values(), ...streams.values()])
      expect(objects.filter((each) => Number.isFinite(keyExpiresMs(each))).map(({ name }) => name)).toEqual([])
    }
  })
  await fc.assert(property, { numRuns: runs(120), endOnFailure: true })
})
