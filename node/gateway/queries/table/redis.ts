/** The queries with which operators look at Redis's keys, and at the queues that BullMQ keeps in them. */

import { failedJobsOf, stateKeyOf } from '../../../../wire/frameworks/bullmq.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import { count, text } from '../../query-fields.ts'
import { deniedReads } from '../audit.ts'
import { pageSizeOf } from '../listings.ts'
import { filteredListing } from '../permissions.ts'
import { BullmqQueues, readerOf } from '../redis/bullmq.ts'
import { entryIds, entryOffset } from '../redis/entry-ids.ts'
import { readKey } from '../redis/key-content.ts'
import { listKeys } from '../redis/key-list.ts'
import type { QueryTable } from './row.ts'
import { readsStream } from './streams.ts'

export const redisQueries = {
  redisKeys: {
    parse: { search: text, after: text, max: count },
    permission: filteredListing,
    audit: 'none',
    isLarge: true,
    isSerial: true,
    answer: listKeys,
  },
  redisKey: {
    parse: { offset: count, max: count },
    permission: ({ name }, { session }) => session.require('read', name),
    audit: deniedReads,
    isSerial: true,
    answer: readKey,
  },
  entryIds: {
    parse: { offsets: (value) => (Array.isArray(value) ? value : undefined) },
    permission: readsStream,
    audit: deniedReads,
    isSerial: true,
    answer: ({ name, offsets = [] }, context) => entryIds(context, name, offsets),
  },
  entryOffset: {
    parse: { entryId: text },
    permission: ({ name }, permissions) => permissions.requireEntries(name),
    audit: deniedReads,
    isSerial: true,
    answer: ({ name, entryId }, context) => entryOffset(context, name, entryId),
  },
  bullmqFailedJobs: {
    parse: { offset: count, max: count },
    permission: ({ name }, { session }) => session.require('read', stateKeyOf(name, 'failed')),
    audit: deniedReads,
    isLarge: true,
    isSerial: true,
    answer({ name, offset = 0, ...query }, { machine, session, wallNow }) {
      const page = { offset, max: pageSizeOf(query) }
      return failedJobsOf(readerOf(machine, wallNow()), name, page, (key) => session.may('read', key))
    },
  },
  bullmqQueues: {
    parse: { search: text, offset: count, max: count },
    permission: filteredListing,
    audit: 'none',
    isLarge: true,
    isSerial: true,
    answer(query, { machine, listings, session, clock, wallNow }) {
      const mayRead = (name: string) => session.may('read', name)
      const sees = (name: string) => session.may('observe') || mayRead(name)
      const queues = new BullmqQueues(machine, listings.progress, wallNow())
      return runInTimeSlices(clock, queues.page(query, pageSizeOf(query), sees, mayRead))
    },
  },
} satisfies Partial<QueryTable>
