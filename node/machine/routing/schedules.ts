/** Routes the messages of schedules. A schedule publishes with the permissions of its owner. */

import type { Rejection } from '../state/outcomes.ts'
import { destinationOf, type Schedule } from '../state/schedules.ts'
import type { Route, State } from '../state/state.ts'
import { deny, denyPublish } from './authorize.ts'
import { denyOptions } from './claims.ts'
import type { RoutingRejection } from './exchanges.ts'
import { route } from './route.ts'
import { isStored } from './streams.ts'

type Sender = Pick<Schedule, 'definition' | 'owner'>

export function denyOwner(state: State, { definition, owner }: Sender): Rejection | undefined {
  const { topic, queue, priority } = definition
  const actor = { user: owner }
  const denial = topic === undefined ? deny(state, actor, 'write', queue) : denyPublish(state, actor, topic)
  return denial ?? denyOptions(state, actor, destinationOf(definition), { priority })
}

/**
 * Returns the route of the schedule's message, with at least one queue or stream. Returns a rejection if the message is
 * forbidden or unroutable, in which case the schedule skips its run.
 */
export function routeOfSchedule(state: State, schedule: Sender): Route | RoutingRejection {
  const destination = destinationOf(schedule.definition)
  const routed = denyOwner(state, schedule) ?? route(state, destination)
  if ('code' in routed || isStored(routed)) return routed
  return { code: 'Unroutable', message: `no queue is bound to '${destination}'`, cost: routed.cost }
}
