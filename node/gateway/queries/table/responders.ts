/** The queries about responders. */

import { checkPattern } from '../../../../wire/model/name-checks.ts'
import { sortedPaging } from '../../query-fields.ts'
import { needs } from '../permissions.ts'
import type { QueryTable } from './row.ts'

export const responderQueries = {
  responders: {
    // Whoever may send requests on all topics of the pattern may know who would get them, unless it is a customer.
    permission: ({ name }, { session }) => {
      checkPattern(name)
      if (!session.seesResponders) session.require('observe')
      if (!session.may('observe')) session.require('publish', name)
    },
    audit: 'none',
    isLarge: true,
    answer: ({ name }, { node }) => node.services.responders(name),
  },
  services: {
    parse: sortedPaging,
    permission: needs('observe'),
    isCheckedOnce: true,
    audit: 'none',
    isLarge: true,
    isSerial: true,
    answer: (query, { node }) => node.services.page(query),
  },
} satisfies Partial<QueryTable>
