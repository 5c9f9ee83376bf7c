/** A scene with short forms of the commands that tests of streams need. */
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'
import { scene } from './scene.ts'
import type { World } from './world.ts'

/** Streams are bound to the topic `t`. By default the machine is restored from a checkpoint after every entry. */
export function streamScene(given?: World) {
  const { world, client, ...others } = scene(given)
  return {
    ...others,
    world,
    client,
    declare: (stream: string, retention: RetentionLimits = {}, partitions = 1) =>
      client.control({ type: 'declareStream', stream, retention, partitions, bind: ['t'] }),
    /** One frame with messages of these sizes. */
    publish: (sizes: readonly number[], attributes: MessageAttributes | readonly MessageAttributes[] = {}) =>
      world.apply({ ...client.publishFrame(...sizes.map(() => 't')), sizes, attributes }),
    /** The first partition of the stream. */
    held: (stream = 's') => world.machine.streams.info(stream)!.partitions[0]!,
  }
}

/** The sizes of so many small messages. */
export function small(count: number): number[] {
  return Array<number>(count).fill(2)
}
