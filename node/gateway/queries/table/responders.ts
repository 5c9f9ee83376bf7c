/** The queries about responders. */

import type { RequestFigures } from '../../../../wire/model/management/services.ts'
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
    async answer(query, { node, session }) {
      const page = await node.services.page(query)
      // An error may quote a request, so `observe` is not enough to read it. A customer does not even get the errors
      // of its own requests (customer-view.ts).
      const seesErrors = (topic: string) =>
        session.may('respond', topic) || (!session.isCustomer && session.may('publish', topic))
      const visible = <Figures extends RequestFigures>(figures: Figures) => {
        const { lastError, ...others } = figures
        return lastError === undefined || seesErrors(lastError.topic) ? figures : others
      }
      const services = page.services.map((each) => ({ ...visible(each), instances: each.instances.map(visible) }))
      return { ...page, services }
    },
  },
} satisfies Partial<QueryTable>
