/** The bucket and its deletion list in a checkpoint. The live objects are columns of the segments. */
import { integer, real, text } from '../columns.ts'
import { ensure } from '../format.ts'
import { type Sections, table } from '../table.ts'

export const bucketSections = {
  bucket: table({
    columns: { name: text, prefix: text, folder: text, deleteAfterMs: integer, keepUntilMs: real },
    rows: ({ state: { bucket } }) => (bucket.name === '' ? [] : [bucket]),
    restore: (row, { state }) => Object.assign(state.bucket, row),
  }),
  objectDeletions: table({
    columns: { key: text, bytes: integer, dueMs: real },
    rows: ({ state }) => state.bucket.deletions.values(),
    restore(deletion, { state: { bucket } }) {
      ensure(bucket.owns(deletion.key) && !bucket.deletions.has(deletion.key), 'an object to be deleted is invalid')
      bucket.addDeletion(deletion)
    },
  }),
} satisfies Sections
