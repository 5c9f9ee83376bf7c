/** The transactions of producers in segments, with the sealer, the reader and the feeder. */
import { expect, it, onTestFinished } from 'vitest'
import { MessageReader } from '../../node/replica/body-reader.ts'
import { Backfiller } from '../../node/streams/backfiller.ts'
import { producerScene } from '../machine/kafka/producers/scene.ts'
import { entryOf } from '../machine/support/frames.ts'
import { deliveriesOf } from '../machine/support/world.ts'
import { NodeClock } from '../simulation/node-clock.ts'
import { Replicas } from './support/replicas.ts'

it('A group is fed only the committed messages of segments, and waits there before an open transaction', async () => {
  const world = new Replicas()
  const { client, transactional, send } = producerScene({}, world)
  const [a, b] = [transactional('a'), transactional('b')]
  // The size tells which batch a message is from.
  a.send(2, { size: 11 })
  b.send(1, { size: 12 })
  send(1, { size: 13 })
  a.end(false)
  b.end(true)
  a.send(1, { size: 14 })
  send(1, { size: 15 })
  send(1, { size: 9000 })
  await world.sealed()
  expect(world.machine.streams.segments().at(-1)!.next).toBe(9)

  client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
  client.consume('s.g')
  const sizes: number[] = []
  const apply = (frame: Uint8Array) => {
    for (const { indexes, positions } of deliveriesOf(world.applyBytes(entryOf(world.timeMs, [frame])))) {
      const read = indexes.map((index, i) => new MessageReader().read(world.entry(index), positions[i]!, 1)!)
      sizes.push(...read.map(({ message }) => message.length))
    }
  }
  const feeder = new Backfiller({
    clock: new NodeClock(world.scheduler, 0, 1),
    group: 0,
    machine: world.machine,
    reader: world.nodes[0]!.segments.reader,
    space: { isShortFor: () => false },
    propose: apply,
    copies: { framesOf: () => expect.unreachable() },
    onFatal: (error) => void world.failures.push(error),
  })
  onTestFinished(() => feeder.stop())
  const feed = async () => {
    for (let i = 0; i < 4; i++) {
      feeder.start()
      await world.pass(2000)
    }
    return sizes
  }
  expect(await feed()).toEqual([12, 13])
  a.end(true)
  expect(await feed()).toEqual([12, 13, 14, 15, 9000])
})
