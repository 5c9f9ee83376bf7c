/** The queries with which operators look at Redis's keys, and at the queues that BullMQ keeps in them. */

import { runInTimeSlices } from '../../../base/time-slice.ts'
import { count, text } from '../../query-fields.ts'
import { deniedReads } from '../audit.ts'
import { pageSizeOf } from '../listings.ts'
import { filteredListing } from '../permissions.ts'
import { BullmqQueues } from '../redis/bullmq.ts'
import { readKey } from '../redis/key-content.ts'
import { listKeys } from '../redis/key-list.ts'
import type { QueryTable } from './row.ts'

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
