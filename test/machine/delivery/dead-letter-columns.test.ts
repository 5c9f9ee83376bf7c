/** Dead letters that share a template of their metadata in the columns of a list. */
import { expect, it } from 'vitest'
import { withDeadLetterRecord, withSize } from '../../../node/machine/backlog/message-metadata.ts'
import { OptionalColumns } from '../../../node/machine/backlog/optional-columns.ts'

function letter(n: number, queue = 'q') {
  const record = { queue, reason: 'failed', attempts: n, wallMs: 1.7e12 + n, count: 1 } as const
  const once = withDeadLetterRecord({ ...withSize(undefined, 10 + n)!, key: `order-${n}` }, record)
  const error = n % 3 === 0 ? {} : { error: { index: 2 ** 40 + n, position: 2 ** 31 + n } }
  const metadata = withDeadLetterRecord(n % 2 === 0 ? once : { ...once, deaths: [] }, { ...record, ...error })
  return { ...metadata, enqueuedMs: n }
}

it('returns the metadata of each row as it was set, also after rows are moved, reused and copied', () => {
  const letters = Array.from({ length: 12 }, (_, n) => letter(n, n === 7 ? 'other' : 'q'))
  const columns = new OptionalColumns(12)
  for (const [row, metadata] of letters.entries()) columns.setMetadata(row, metadata)
  const copy = columns.resized(20, 12)
  columns.move(5, 0)
  columns.move(7, 1)
  columns.setMetadata(2, undefined)
  expect(letters.map((_, row) => copy.metadataAt(row))).toEqual(letters)
  expect([0, 1, 2].map((row) => columns.metadataAt(row))).toEqual([letters[5], letters[7], undefined])
})

it('keeps no object of a dead letter that differs only in its error, times, attempts, key and size', () => {
  const letters = Array.from({ length: 12 }, (_, n) => letter(n))
  const columns = new OptionalColumns(12)
  for (const [row, metadata] of letters.entries()) columns.setMetadata(row, metadata)
  expect(letters.filter((each, row) => columns.metadataAt(row) === each)).toEqual([letters[0]])
})
