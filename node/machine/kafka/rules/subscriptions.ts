/** The subscriptions of Kafka groups of the type `consumer`, and the limits that bound their memory and work. */
import { limits } from '../../../../wire/limits.ts'
import {
  hasChangedStreams,
  isSameList,
  type SubscribedStream,
  sortedSet,
  subscribedStreams,
} from '../../../../wire/model/kafka/group-assignment.ts'
import { excess, limitRejection } from '../../commands/result.ts'
import { may } from '../../routing/authorize.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State } from '../../state/state.ts'
import { partitionsIn, type Subscription, subscriptionCharacters } from '../state/assignments.ts'
import type { KafkaGroup, Member } from '../state/groups.ts'
import { kafkaOf } from '../state/kafka.ts'
import { countSubscribers, poolsOf } from './assignors.ts'
import { excessOfCharacters } from './group-lifecycle.ts'

export interface SubscriptionChange {
  readonly subscriptions: ReadonlyMap<string, Subscription>
  readonly streams: Map<string, SubscribedStream>
}

/** Builds a Kafka member's subscription. Streams that the user may not read are left out. */
export function subscriptionOf(
  state: State,
  user: string,
  topics: readonly string[],
  regex = '',
  matches: readonly string[] = [],
): Subscription {
  state.workUnits += topics.length + matches.length
  const mayRead = (name: string) => may(state, { user }, 'read stream', name)
  const streams = subscribedStreams(topics, regex === '' ? [] : matches, mayRead)
  return { user, topics: sortedSet(topics), regex, streams, members: 0 }
}

function subscriptionsIn(group: KafkaGroup | undefined): Map<string, Subscription> {
  const members = group?.assignment === undefined ? [] : [...group.members.values()]
  return new Map(members.map(({ id, membership }) => [id, membership!.subscription]))
}

/**
 * Checks whether the member `id` may have the subscription `wanted`, and returns the change without applying it.
 * Returns undefined if nothing needs to change. `previous` is the member's existing record, or the member that it
 * replaces.
 *
 * All members with an equal subscription are updated together. So a new topic that matches their regular expression
 * causes only one rebalance.
 *
 * If topics have grown beyond the group's limit on partitions, the group goes on without the new partitions. Only a new
 * subscription that adds a topic is refused.
 */
export function planSubscription(
  state: State,
  group: KafkaGroup | undefined,
  { id, previous }: { readonly id: string; readonly previous: Member | undefined },
  wanted: Subscription,
  present: ReadonlyMap<string, Subscription> = subscriptionsIn(group),
): SubscriptionChange | Rejection | undefined {
  const find = (name: string) => {
    const stream = state.streams.get(name)
    return stream && { id: stream.id, partitions: stream.partitions.length }
  }
  const isEqual = ({ user, regex, topics }: Subscription) =>
    user === wanted.user && regex === wanted.regex && isSameList(topics, wanted.topics)
  const own = previous?.membership?.subscription
  const isKept = own !== undefined && isEqual(own) && isSameList(own.streams, wanted.streams)
  if (isKept && !hasChangedStreams(group!.assignment!, own.streams, find)) return undefined

  const equal = [...new Set(present.values())].find(isEqual)
  const subscriptions = new Map([...present].map(([member, each]) => [member, each === equal ? wanted : each]))
  if (previous !== undefined) subscriptions.delete(previous.id)
  subscriptions.set(id, wanted)
  const distinct = [...new Set(subscriptions.values())]
  const names = distinct.reduce((sum, { topics, streams }) => sum + Math.max(topics.length, streams.length), 0)
  state.workUnits += subscriptions.size + names
  const most = limits.subscribedTopicsPerGroupMax
  const tooMany = excess(0, names, most, 'topics in the distinct subscriptions of the consumer group')
  if (tooMany !== undefined) return tooMany
  let { streams, pools } = poolsOf([...subscriptions.values()], find)
  const assignment = group?.assignment
  // A change that adds no partition is allowed even above a limit.
  const isKnown = assignment && !hasChangedStreams(assignment, [...streams.keys()], find)
  const partitions = isKnown ? 0 : Math.max(partitionsIn(streams), assignment?.owned.size ?? 0)
  const overLimit = excessOfPartitions(state, group, group?.creator ?? wanted.user, partitions)
  if (overLimit !== undefined) {
    if (assignment === undefined) return overLimit
    const addsTopic = wanted.streams.some((name) => streams.has(name) && !assignment.streams.has(name))
    if (addsTopic && equal === undefined) return overLimit
    const findWithoutGrowth = (name: string) => {
      const [known, current] = [assignment.streams.get(name), find(name)]
      return known && current && { id: current.id, partitions: Math.min(known.partitions, current.partitions) }
    }
    if (isKept && !hasChangedStreams(assignment, own.streams, findWithoutGrowth)) return undefined
    ;({ streams, pools } = poolsOf([...subscriptions.values()], findWithoutGrowth))
  }
  const rejection =
    excessOfNames([...subscriptions.values()]) ??
    excess(0, countSubscribers(pools), most, 'overlaps between the subscriptions of the consumer group') ??
    excessOfCharacters(
      state,
      wanted.user,
      group,
      charactersIn(distinct) - charactersIn(subscriptionsIn(group).values()),
    )
  return rejection ?? { subscriptions, streams }
}

/** Applies the result of `planSubscription`, once the member is in the group. The caller must raise the group epoch. */
export function changeSubscriptions(state: State, group: KafkaGroup, change: SubscriptionChange): void {
  const { consumerGroups } = kafkaOf(state)
  for (const [id, each] of change.subscriptions) consumerGroups.subscribe(group.members.get(id)!, each)
  group.assignment!.setStreams(change.streams)
}

/**
 * Checks the total length of the topic names that a group's members subscribe to. A name counts once per member,
 * because a description of the group repeats it for each member.
 */
function excessOfNames(ofMembers: readonly Subscription[]): Rejection | undefined {
  const sizes = new Map([...new Set(ofMembers)].map((each) => [each, subscriptionCharacters({ ...each, streams: [] })]))
  const characters = ofMembers.reduce((sum, each) => sum + sizes.get(each)!, 0)
  return excess(0, characters, limits.charactersPerConsumerGroupMax, 'characters in the topics that the members name')
}

function charactersIn(subscriptions: Iterable<Subscription>): number {
  return [...new Set(subscriptions)].reduce((sum, each) => sum + subscriptionCharacters(each), 0)
}

/**
 * Returns a rejection if a Kafka group cannot subscribe to `after` partitions. A group can commit an offset for each
 * subscribed partition, so the limit and the quota on `committedOffsets` also bound the number of partitions.
 */
export function excessOfPartitions(
  state: State,
  group: KafkaGroup | undefined,
  creator: string,
  after: number,
): Rejection | undefined {
  const { partitions, partitionsByUser } = kafkaOf(state).consumerGroups
  const before = group?.partitions ?? 0
  const quota = state.users.get(creator)?.quotas.committedOffsets ?? Number.POSITIVE_INFINITY
  const ofUser = `subscribed partitions in the consumer groups of the user '${creator}' (quota committedOffsets)`
  return (
    excess(partitionsByUser.of(creator) - before, after, quota, ofUser) ??
    limitRejection(state, 'committedOffsets', partitions - before, after, 'subscribed partitions in consumer groups')
  )
}
