/** The queries about exchanges, routes, virtual hosts and schedules. */

import { MeshError } from '../../../../wire/errors.ts'
import { hasClaims } from '../../../../wire/model/permissions/principal.ts'
import { virtualHostProblem } from '../../../../wire/model/virtual-host.ts'
import { count, object, text } from '../../query-fields.ts'
import { anyone, filteredListing, needs } from '../permissions.ts'
import { listSchedules, nextRuns } from '../schedules.ts'
import { exchangeRows, isPaged, listOf, noExchange, routeOf } from '../sized-answers.ts'
import type { QueryTable } from './row.ts'

export const routingQueries = {
  exchange: {
    // The permission to publish to the exchange is enough, since a publisher must ask whether the exchange routes by
    // headers. A refusal has the same error as a refused publish, so it does not reveal whether the exchange exists.
    permission: ({ name }, { session }) => {
      if (!session.may('see', name) && !session.may('observe')) session.require('publishTo', name)
    },
    audit: 'none',
    answer: ({ name }, { machine }) => machine.routing.exchange(name) ?? noExchange(name),
  },
  exchanges: {
    parse: { after: text },
    permission: filteredListing,
    audit: 'none',
    isLarge: isPaged,
    answer: (query, { machine, permissions }) => listOf(exchangeRows(machine, permissions, query.after), query),
  },
  isRouted: {
    // No permission is needed, since a publish with `requireQueue` also reveals whether a topic is bound. But a
    // principal with claims must not learn whether another one is subscribed to its inbox.
    permission: anyone,
    audit: 'none',
    answer: ({ name }, { machine, session }) =>
      (!hasClaims(session.principal) || machine.sessions.mayPublishTo(session.attachment.session, name)) &&
      machine.routing.isRouted(name),
  },
  route: {
    parse: { exchange: text, headers: text },
    permission: needs('observe'),
    audit: 'none',
    answer: ({ name, exchange, headers }, { machine }) =>
      routeOf(machine, name, exchange === undefined ? undefined : { exchange, headers }),
  },
  virtualHosts: {
    permission: needs('observe'),
    audit: 'none',
    answer({ name }, { machine: { routing } }) {
      const answer = name === '' ? routing.virtualHosts() : routing.virtualHostContents(name)
      if (answer !== undefined) return answer
      throw new MeshError('NotFound', virtualHostProblem(name) ?? `there is no virtual host '${name}'`)
    },
  },
  schedules: {
    parse: { max: count, after: text },
    // Anyone may ask, because `listSchedules` returns only the schedules that the user may see.
    permission: anyone,
    audit: 'none',
    answer: (query, { machine, session, wallNow }) => listSchedules(machine, session, query, wallNow()),
  },
  nextRuns: {
    parse: { max: count, rule: object },
    // Computing a cron rule's next due times costs CPU time, so only a user who can set a schedule may ask for it.
    permission: (_, { session }) => {
      if (!session.may('write') && !session.may('admin')) session.require('publish')
    },
    audit: 'none',
    answer: (query, { wallNow }) => nextRuns(query, wallNow()),
  },
} satisfies Partial<QueryTable>
