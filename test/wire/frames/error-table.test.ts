import { describe, expect, it } from 'vitest'
import { viewOf } from '../../../wire/frame.ts'
import { ErrorTable, errorBytesMax, type HandlerError, readError } from '../../../wire/frames/error-table.ts'
import { PublishFrameBuilder, readPublishFrame } from '../../../wire/frames/publish.ts'
import { flips } from '../support.ts'

function roundTrip(errors: readonly HandlerError[]) {
  const table = new ErrorTable()
  const numbers = errors.map((error) => table.add(error))
  const bytes = new Uint8Array(table.size)
  table.write(bytes, viewOf(bytes), 0)
  return { numbers, bytes, read: numbers.map((number) => readError(bytes, viewOf(bytes), 0, bytes.length, number)) }
}

describe('a table of errors', () => {
  it('has each distinct error once, with its name and stack', () => {
    const errors = [
      { error: 'ÿ\0' },
      { error: 'ÿ\0', errorName: 'E' },
      { error: '', errorStack: 'at ÿ' },
      { error: 'ÿ\0' },
    ]
    expect(roundTrip([...errors, {}])).toMatchObject({ numbers: [1, 2, 3, 1, 0] })
    expect(roundTrip(errors).read).toEqual(errors)
  })

  it('truncates long names and stacks', () => {
    const error = { error: '€', errorName: '€'.repeat(999), errorStack: '€'.repeat(99_999) }
    const { bytes, read } = roundTrip([error])
    expect([read[0]!.errorName!.length, read[0]!.errorStack!.length]).toEqual([128, 4096])
    expect(bytes.length).toBeLessThanOrEqual(errorBytesMax(error))
  })
})

describe('a transaction with rejections', () => {
  it('is read back, and never throws when it is damaged', () => {
    const rejections = [undefined, {}, { error: 'no', errorName: 'E' }]
    const builder = new PublishFrameBuilder(
      rejections.map((rejected, i) => ({ consumer: 7, delivery: i, ...(rejected && { rejected }) })),
    )
    builder.add('a', Uint8Array.of(0, 1))
    const bytes = builder.finish({ group: 0, session: 1, epoch: 1, sequence: 1, seen: 0 })
    const read = (frame: Uint8Array) => readPublishFrame(frame, viewOf(frame), 0, frame.length)
    expect(read(bytes)!.acks!.map(({ rejected }) => rejected)).toEqual([undefined, 0, 1])
    expect([read(bytes)!.error(1), read(bytes)!.message(0)]).toEqual([rejections[2], Uint8Array.of(0, 1)])
    for (const damaged of flips(bytes)) expect(() => [read(damaged)?.acks, read(damaged)?.error(1)]).not.toThrow()
  })
})
