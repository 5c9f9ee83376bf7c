/** The checkpoint sections for the bucket and its pending deletions. Objects in use are stored with their segments. */
import { parseClaim } from '../../base/claim.ts'
import { flag, integer, real, since, text } from '../columns.ts'
import { ensure } from '../format/errors.ts'
import { flatMap, map } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'

const NO_OBJECT = { key: '', bytes: 0, isLost: false, isDamaged: false }

export const bucketSections = {
  bucket: table({
    columns: {
      name: text,
      prefix: text,
      folder: text,
      deleteAfterMs: integer,
      keepUntilMs: real,
      claim: since(7, text, ''),
    },
    rows: ({ state: { bucket } }) => (bucket.name === '' ? [] : [{ ...bucket, claim: bucket.claim?.name ?? '' }]),
    restore: (row, { state }) => Object.assign(state.bucket, row, { claim: parseClaim(row.claim) }),
  }),
  objectDeletions: table({
    columns: { key: text, bytes: integer, dueMs: real },
    rows: ({ state }) => state.bucket.deletions.values(),
    restore(deletion, { state: { bucket } }) {
      ensure(bucket.owns(deletion.key) && !bucket.deletions.has(deletion.key), 'an object to be deleted is invalid')
      bucket.addDeletion(deletion)
    },
  }),
  releasedSegments: table({
    columns: { key: text, bytes: integer, isLost: flag, isDamaged: since(7, flag, false) },
    rows: ({ state }) =>
      flatMap(state.bucket.released, (part) => map(part, ({ object }) => ({ ...NO_OBJECT, ...object }))),
    restore(object, { state: { bucket } }) {
      bucket.release([object.key === '' ? {} : { object }])
      if (object.key !== '') bucket.count(object, 1)
    },
  }),
} satisfies Sections
