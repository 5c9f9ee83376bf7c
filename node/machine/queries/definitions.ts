/** Exports the definitions: queues, streams, bindings, settings, users and schedules, without any message. */

import { namesAfter } from '../../../wire/collections/first-sorted.ts'
import type { DefinedQueue, Definitions } from '../../../wire/frames/queries.ts'
import { isDelayQueue } from '../../../wire/model/names.ts'
import { type ListedPolicy, listedPolicyOf } from '../../../wire/model/policies/policy.ts'
import { denyOwner } from '../routing/schedules.ts'
import type { Schedule } from '../state/schedules.ts'
import type { State } from '../state/state.ts'
import { boundTo, definedExchanges } from './exchanges.ts'
import { definedSchedules } from './schedules.ts'
import { definedStreams } from './streams/descriptions.ts'
import { virtualHostNames } from './virtual-hosts.ts'

/** The prefix of the cursor for a page of schedules. No queue name begins with it. */
const SCHEDULES_MARK = '#'

/** Lists all policies, by virtual host and then by precedence. */
export function listedPolicies({ policies }: State): ListedPolicy[] {
  return policies.all().map(({ stored }) => listedPolicyOf(stored))
}

/**
 * Returns one page of the definitions: up to `most` queues whose names come after `after`. Exclusive queues are left
 * out, since they belong to their clients, and so are delay queues, which the cluster creates.
 * The first page also has the streams, settings and users. Schedules come on
 * pages of their own, after all queues.
 */
export function definitionsOf(state: State, after: string, most: number): Definitions {
  if (after.startsWith(SCHEDULES_MARK)) {
    const { rows, isLast } = definedSchedules(state, after.slice(SCHEDULES_MARK.length))
    const listed = rows.map(({ schedule }) => state.schedules.get(schedule)!)
    const namesOf = (has: (each: Schedule) => unknown) => listed.filter(has).map((each) => each.definition.schedule)
    const orphaned = namesOf((each) => each.formerOwner !== '')
    const forbidden = namesOf((each) => each.formerOwner === '' && denyOwner(state, each))
    const stopped = { ...(orphaned.length > 0 && { orphaned }), ...(forbidden.length > 0 && { forbidden }) }
    return {
      queues: [],
      schedules: rows,
      ...stopped,
      ...(!isLast && { after: SCHEDULES_MARK + rows.at(-1)!.schedule }),
    }
  }
  const names = namesAfter(state.queues.keys(), after, most + 1)
  const queues: DefinedQueue[] = []
  for (const name of names.slice(0, most)) {
    const { bindings, durable, owner, settings, group } = state.queues.get(name)!
    if (owner !== undefined || isDelayQueue(name)) continue
    const sources = boundTo(state, state.queues.get(name)!)
    const ofStream = group && { group: { stream: group.stream.name, match: group.cursor.match } }
    const defined = { queue: name, durable, settings, bindings: [...bindings].sort(), ...ofStream }
    queues.push(sources.length === 0 ? defined : { ...defined, boundTo: sources })
  }
  const rest = names.length > most ? { after: names[most - 1]! } : state.schedules.size > 0 && { after: SCHEDULES_MARK }
  const listed = queues.map(({ queue }) => state.queues.get(queue)!)
  const origins = {
    lists: listed.filter(({ isTransient }) => isTransient).map(({ name }) => name),
    defaults: [...listed, ...(after === '' ? state.streams.values() : [])]
      .flatMap(({ name, defaults }) => (defaults ? { name, ...defaults } : []))
      .sort((a, b) => (a.name < b.name ? -1 : 1)),
  }
  if (after !== '') return { queues, ...origins, ...rest }
  const settings = [...state.overrides].map((each) => ({ queues: each.pattern, settings: each.settings }))
  const users = [...state.users].map(
    ({ name, password, scram, tokens, accessKeys, trust, rights, denied, quotas, metadata }) => ({
      user: name,
      password,
      ...(scram !== '' && { scram }),
      tokens: Object.fromEntries(tokens),
      ...(accessKeys.size > 0 && { accessKeys: Object.fromEntries([...accessKeys].map((id) => [id, true as const])) }),
      ...(trust.size > 0 && { trust: [...trust.keys()] }),
      rights,
      ...(Object.keys(denied).length > 0 && { denied }),
      ...(Object.keys(metadata).length > 0 && { metadata }),
      ...(Object.keys(quotas).length > 0 && { quotas }),
    }),
  )
  const { virtualHostMetadata } = state.exchanges
  const hosts = state.exchanges.virtualHosts.size > 0 && { virtualHosts: virtualHostNames(state) }
  const streams = state.streams.size > 0 && { streams: definedStreams(state) }
  const policies = state.policies.count > 0 && { policies: listedPolicies(state) }
  const limits = state.limits.size > 0 && { limits: Object.fromEntries([...state.limits].sort()) }
  return {
    queues,
    ...origins,
    ...streams,
    ...hosts,
    ...(virtualHostMetadata.size > 0 && {
      virtualHostMetadata: [...virtualHostMetadata].map(([name, each]) => ({ name, ...each })),
    }),
    ...policies,
    ...limits,
    ...(state.residentPrefixes && { residentPrefixes: state.residentPrefixes }),
    ...(state.protectedPatterns.length > 0 && { protected: state.protectedPatterns }),
    exchanges: definedExchanges(state),
    settings,
    users,
    ...rest,
  }
}
