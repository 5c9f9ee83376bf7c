/** Random frames with messages, in all their kinds and forms, intact or damaged. */
import { viewOf } from '../../../wire/frame.ts'
import { fc } from '../../support/property.ts'
import { pipelineFrame } from '../redis/client.ts'
import { encodeFrame, type Sender, type TestFrame, withExtendedHeader } from '../support/frames.ts'
import { toVersion5 } from '../support/version-5.ts'

type NextOf = Sender & { readonly sequence: number }
type Publish = Extract<TestFrame, { kind: 'publish' }>

const attributes = fc.record(
  { key: fc.constantFrom('k', 'ü'), priority: fc.nat({ max: 3 }), keyWrite: fc.constant(1) },
  { requiredKeys: [] },
)

/** Its messages go to the stream `s`, or to the list `l`. */
export const frameWithMessages = fc
  .tuple(
    fc.constantFrom('publish', 'transaction', 'batch', 'pipeline'),
    fc.array(attributes, { minLength: 1, maxLength: 4 }),
  )
  .map(([kind, attributes]) => ({ session, epoch, sequence }: NextOf): Publish => {
    const sender = { session, epoch, sequence }
    const count = attributes.length
    if (kind === 'pipeline')
      return pipelineFrame(sender, [{ operations: [{ type: 'push', name: 'l', end: 'left', count }] }])
    const frame: Publish = { kind: 'publish', ...sender, seen: 0, topics: attributes.map(() => 's'), attributes }
    if (kind === 'batch') return { ...frame, batch: { partition: 0, timestampMs: 7, producer: undefined } }
    return { ...frame, acks: kind === 'transaction' ? [] : undefined }
  })

/** Kind and version, the fields that describe the layout, and the bytes after the header. */
const damagedOffset = fc.oneof(fc.nat({ max: 1 }), fc.integer({ min: 40, max: 51 }), fc.integer({ min: 48, max: 200 }))
const damagedByte = fc.oneof(fc.constantFrom(0, 1, 2, 4, 5, 0x40, 0x80, 0xff), fc.nat({ max: 255 }))

export const damagedFrame = fc
  .record({
    frameOf: frameWithMessages,
    isOldForm: fc.boolean(),
    damages: fc.array(fc.tuple(damagedOffset, damagedByte), { maxLength: 2 }),
    length: fc.option(fc.integer({ min: 48, max: 150 }), { nil: undefined, freq: 2 }),
  })
  .map(({ frameOf, isOldForm, damages, length }) => (sender: NextOf): Uint8Array => {
    const extended = withExtendedHeader(encodeFrame(frameOf(sender)))
    const bytes = (isOldForm ? toVersion5(extended)! : extended).slice(0, length)
    viewOf(bytes).setUint32(4, bytes.length, true)
    for (const [at, byte] of damages) bytes[at] = byte
    return bytes
  })
