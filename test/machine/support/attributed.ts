/** Publish frames whose messages have attributes, for a client of a `World`. */

import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { entryOf } from './frames.ts'
import { type Client, World } from './world.ts'

/** One message: its topic, or `#` and a queue, and its attributes. */
export type Attributed = readonly [destination: string, attributes?: MessageAttributes]

const message = Uint8Array.of(0, 1)

/** A world whose machine follows the newest rules. */
export function newestWorld(): World {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  return world
}

export function attributedFrame(client: Client, messages: readonly Attributed[], sequence = client.sequence) {
  const { session, epoch, seen } = client
  const builder = new PublishFrameBuilder()
  for (const [destination, attributes] of messages) builder.add(destination, message, attributes)
  client.sequence = Math.max(client.sequence, sequence + messages.length)
  return builder.finish({ group: 0, session, epoch, sequence, seen })
}

/** One entry with one frame. */
export function publishAttributed(world: World, client: Client, ...messages: Attributed[]) {
  return world.applyBytes(entryOf(world.timeMs, [attributedFrame(client, messages)]))
}
