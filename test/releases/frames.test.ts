/** Compares frames with messages with release 0.3.0, which shares a cluster with this build under machine version 5. */
import { expect, test } from 'vitest'
import type { Machine } from '../../node/machine/index.ts'
import type { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { decode } from '../../wire/values/msgpack.ts'
import { damagedFrame, frameWithMessages } from '../machine/random/frame-forms.ts'
import { attributesOf, encodeFrameFor, entryOf, messageOf } from '../machine/support/frames.ts'
import { World } from '../machine/support/world.ts'
import { fc, runs } from '../support/property.ts'
import { importRelease } from '../system/released-program.ts'

const released = await importRelease<{
  Machine: typeof Machine
  PublishFrameBuilder: typeof PublishFrameBuilder
  encodePipeline(transactions: unknown): Uint8Array
}>(
  '56ef0fa7',
  `export { Machine } from './dist/node/machine/index.js'
  export { PublishFrameBuilder } from './dist/wire/frames/publish.js'
  export { encodePipeline } from './dist/wire/frames/pipeline.js'`,
)

test('a frame that is converted for version 5 has the bytes that the release writes', () => {
  fc.assert(
    fc.property(frameWithMessages, (frameOf) => {
      const stamp = { group: 0, session: 7, epoch: 8, sequence: 1, seen: 0 }
      const frame = frameOf(stamp)
      const pipeline = frame.pipeline && released.encodePipeline(decode(frame.pipeline))
      const builder = new released.PublishFrameBuilder(pipeline ?? frame.batch ?? frame.acks)
      for (const [i, topic] of frame.topics.entries()) builder.add(topic, messageOf(frame, i), attributesOf(frame, i))
      expect(encodeFrameFor(5, 0, frame)).toEqual(builder.finish(stamp))
    }),
  )
})

test('up to version 5, intact and damaged frames of any form have the effects that they have in the release', () => {
  fc.assert(
    fc.property(damagedFrame, fc.constantFrom(3, 4, 5, 5, 5), (frameOf, version) => {
      const [present, old] = [new World(), new World(new released.Machine())].map((world) => {
        if (version > 3) world.machine.raise(version)
        const client = world.open()
        client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['s'] })
        const effects = world.applyBytes(entryOf(world.timeMs, [frameOf(client)]))
        return { effects, hash: world.machine.stateHash() }
      })
      expect(present).toEqual(old)
    }),
    { numRuns: runs(1000) },
  )
})
