// @needs simulation
import { expect, it } from 'vitest'
import { assignors, poolsOf } from '../../../../node/machine/kafka/rules/assignors.ts'
import { type PartitionId, splitPartitionId } from '../../../../wire/model/kafka/group-assignment.ts'
import { fc, runs } from '../../../support/property.ts'
import { Chooser } from '../../random/draws.ts'
import { groupScene } from '../../support/consumer-group-scene.ts'
import { codeOf, World } from '../../support/world.ts'
import { Consumers, type Step } from './consumers.ts'

const STREAMS = ['s', 't', 'u']

async function forSeeds(numRuns: number, check: (random: Chooser) => void): Promise<void> {
  const property = fc.property(fc.noBias(fc.nat()), (seed) => check(new Chooser(seed)))
  await fc.assert(property, { numRuns, endOnFailure: true })
}

it('No partition has two consumers, whatever is delayed or lost, and all have one when the faults end', async () => {
  let count = 0
  const states = new Set<string | undefined>()
  await forSeeds(runs(100), (random) => {
    // Every tenth run restores the machine from a checkpoint after each entry.
    const { world, client, declare } = groupScene(count++ % 10 === 0 ? undefined : new World())
    const consumers = new Consumers(random, () => world.machine, STREAMS)
    const consumed = () =>
      consumers.all.flatMap(({ member, consuming }) => (consumers.group?.members.has(member) ? consuming : []))
    const run = ({ command, onOutcome }: Step) => {
      client.seen = client.sequence - 1
      const code = codeOf(client.control(command))
      onOutcome(code === 'ok' ? undefined : code)
      states.add(consumers.group?.state)
      expect(consumed()).toEqual([...new Set(consumed())])
    }
    for (let i = 0; i < 120; i++) {
      const stream = random.pick(STREAMS)
      if (random.chance(0.08)) declare(stream, {}, random.oneOf(1, 3, 5))
      if (random.chance(0.02)) client.control({ type: 'growStream', stream, partitions: 7 })
      if (random.chance(0.02)) client.control({ type: 'deleteStream', stream })
      if (random.chance(0.02)) world.advance(3000)
      run(consumers.draw())
    }
    for (const member of [...(consumers.group?.members.keys() ?? [])]) {
      if (!consumers.all.some((each) => each.member === member))
        client.control({ type: 'leaveConsumerGroup', group: 'g', member })
    }
    for (let round = 0; round < 12; round++) for (const each of consumers.all) run(consumers.next(each))
    for (const each of consumers.all) if (each.mustSync) run(consumers.next(each))
    if (consumers.group!.assignment === undefined) return
    const topics = [...new Set(consumers.all.flatMap((each) => each.topics))]
    const partitions = topics.reduce((sum, name) => sum + (world.machine.streams.metadata(name)?.partitions ?? 0), 0)
    expect([consumers.group!.state, consumed().length]).toEqual(['stable', partitions])
  })
  expect([...states]).toEqual(expect.arrayContaining(['assigning', 'reconciling', 'joining', 'stable']))
})

it('The uniform assignor is balanced, and with equal subscriptions moves partitions only to a new member', async () => {
  await forSeeds(runs(200), (random) => {
    const streams = new Map(STREAMS.map((name, id) => [name, { id, partitions: 1 + random.below(12) }]))
    const [isEqual, all] = [random.chance(0.5), { topics: [], regex: '', streams: STREAMS }]
    const subscriptions = [all]
    let previous: Set<PartitionId>[] = []
    while (subscriptions.length < 8) {
      const { pools } = poolsOf(subscriptions, (name) => streams.get(name))
      const { targets } = assignors.uniform(pools, [...previous, new Set()])
      for (const [member, target] of targets.entries()) {
        for (const id of target) {
          const eligible = targets.filter((_, i) =>
            subscriptions[i]!.streams.includes(STREAMS[splitPartitionId(id).streamId]!),
          )
          const isKept = !isEqual || (previous[member]?.has(id) ?? true)
          expect(isKept && eligible.includes(target) && eligible.every(({ size }) => size >= target.size - 1)).toBe(
            true,
          )
        }
      }
      previous = targets
      subscriptions.push(isEqual ? all : { ...all, streams: STREAMS.filter(() => random.chance(0.6)) })
    }
  })
})
