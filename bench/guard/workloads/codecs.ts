/** The frames that carry messages, written and read: from the publisher to the log, and from a node to the consumer. */
import { joinParts } from '../../../wire/collections/byte-parts.ts'
import { decodeDeliverFrame, encodeDeliverFrame, type OutgoingDelivery } from '../../../wire/frames/deliver.ts'
import { PublishFrameBuilder, readPublishFrame } from '../../../wire/frames/publish.ts'
import type { Workload } from './workload.ts'

const FRAME_MESSAGES = 100
const TOPIC = 'orders.created'
const message = new Uint8Array(128)

/** `handle` writes and reads one frame. */
function codecWorkload(handle: (firstSequence: number) => void): Workload {
  let sequence = 1
  const prepare = (messages: number) => () => {
    for (const end = sequence + messages; sequence < end; sequence += FRAME_MESSAGES) handle(sequence)
  }
  return { messages: 20_000, start: () => ({ prepare }) }
}

export const publishFrames = codecWorkload((sequence) => {
  const builder = new PublishFrameBuilder()
  for (let i = 0; i < FRAME_MESSAGES; i++) builder.add(TOPIC, message)
  const bytes = builder.finish({ group: 0, session: 4097, epoch: 1, sequence, seen: 0 })
  const frame = readPublishFrame(bytes, new DataView(bytes.buffer, bytes.byteOffset), 0, bytes.length)
  for (let i = 0; i < FRAME_MESSAGES; i++) frame!.message(i)
})

export const deliverFrames = codecWorkload((firstSequence) => {
  const deliveries: OutgoingDelivery[] = []
  for (let i = 0; i < FRAME_MESSAGES; i++) {
    const sequence = firstSequence + i
    deliveries.push({ session: 4097, sequence, wallMs: 1.7e12, topic: TOPIC, attempt: 1, message })
  }
  decodeDeliverFrame(joinParts(encodeDeliverFrame(0, 4098, firstSequence, deliveries)))
})
