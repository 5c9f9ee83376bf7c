/**
 * Checks whether the streams that match a member's subscription still equal those recorded in its group. Regular
 * expressions are evaluated here, in time slices, so they cost the state machine nothing.
 */
import { limits } from '../../../../wire/limits.ts'
import type { KafkaGroupView } from '../../../../wire/model/consumer-group.ts'
import {
  type GroupAssignmentView,
  hasChangedStreams,
  isSameList,
  type SubscriptionView,
  subscribedStreams,
} from '../../../../wire/model/kafka/group-assignment.ts'
import { Regex } from '../../../../wire/model/policies/regex.ts'
import { systemClock } from '../../../base/clock.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import { Code, KafkaError } from '../errors.ts'
import type { RequestContext } from '../request-context.ts'
import { isListed, topicOf } from '../topics/names.ts'

/** The most steps of matching one expression against all topics. A usual expression takes about 100 for each topic. */
const REGEX_STEPS_MAX = 50_000_000
/**
 * A subscription is matched against the topics again at intervals. Each topic visited adds this much to the interval.
 */
const PAUSE_MS_PER_TOPIC = 0.5
/** Matching a subscription against up to this many topics is cheap enough to do at every heartbeat. */
const TOPICS_WITHOUT_PAUSE = 100
/**
 * The cost of checking a subscription is measured in topics, and determines the pause before the next check. This many
 * matching steps, or compiled parts of a regular expression, cost as much as one topic.
 */
const REGEX_STEPS_PER_TOPIC = 1_000
const REGEX_PARTS_PER_TOPIC = 10

/**
 * For each subscription, the earliest time at which it is matched against the topics again. Group members with the same
 * subscription object share this check.
 */
const nextChecks = new WeakMap<SubscriptionView, number>()

/** A member's subscription, in the format that the command `reconcileGroupMember` takes. */
export interface ResolvedSubscription {
  readonly topics: readonly string[]
  readonly regex: string
  readonly matches: readonly string[]
}

/**
 * Finds the topics that match a subscription's regular expression, and adds the number of visited topics to `cost`.
 * Rejects with KafkaError if the expression is invalid or too costly.
 */
export async function resolveSubscription(
  context: RequestContext,
  { topics, regex }: Omit<ResolvedSubscription, 'matches'>,
  cost = { topics: 0 },
): Promise<ResolvedSubscription> {
  if (regex === '') return { topics, regex, matches: [] }
  const compiled = wholeNameRegex(regex, limits.subscriptionRegexSizeMax)
  cost.topics += compiled.size / REGEX_PARTS_PER_TOPIC
  const matches = await runInTimeSlices(systemClock, matchingStreams(context, compiled, cost))
  return { topics, regex, matches }
}

/**
 * Checks whether changes of topics or of the user's permissions have affected a subscription. If so, returns the
 * subscription with its current matching topics.
 */
export async function outdatedSubscription(
  context: RequestContext,
  assignment: GroupAssignmentView,
  subscription: SubscriptionView,
): Promise<ResolvedSubscription | undefined> {
  if (systemClock.now() < (nextChecks.get(subscription) ?? 0)) return undefined
  const cost = { topics: subscription.topics.length }
  const resolved = await resolveSubscription(context, subscription, cost)
  const streams = subscribedStreams(resolved.topics, resolved.matches, (name) => context.may('read stream', name))
  if (!isSameList(streams, subscription.streams)) return resolved
  if (hasChangedStreams(assignment, streams, context.view.streamMetadata)) return resolved
  pauseChecks(subscription, cost.topics)
  return undefined
}

/**
 * Logs a warning if the group could not add all subscribed partitions because of the limit or quota `committedOffsets`.
 * The members get no error for that. Call it after the subscription has been applied.
 */
export function reportOmittedPartitions(
  { view, warn }: RequestContext,
  { name, assignment }: KafkaGroupView,
  subscription: SubscriptionView,
): void {
  if (!hasChangedStreams(assignment!, subscription.streams, view.streamMetadata)) return
  warn('a consumer group does not get the new partitions of its topics', {
    group: name,
    reason: 'they exceed the limit or the quota committedOffsets',
  })
  pauseChecks(subscription, subscription.regex === '' ? subscription.topics.length : view.allStreamMetadata().length)
}

function pauseChecks(subscription: SubscriptionView, topics: number): void {
  nextChecks.set(subscription, systemClock.now() + (topics - TOPICS_WITHOUT_PAUSE) * PAUSE_MS_PER_TOPIC)
}

/** Compiles an expression that, as in Kafka, must match the whole name. Throws KafkaError if it is invalid. */
export function wholeNameRegex(given: string, sizeMax: number = limits.policyPatternSizeMax): Regex {
  const source = given.length > sizeMax ? given : withoutQuotes(given)
  const flags = source.startsWith('(?i)') ? '(?i)' : ''
  // The expression is first compiled alone, since the added parentheses would make `a)(b` valid.
  const alone = Regex.compile(source, sizeMax)
  const whole = `${flags}^(${source.slice(flags.length)})$`
  const regex = typeof alone === 'string' ? alone : Regex.compile(whole, sizeMax + whole.length - source.length)
  if (typeof regex !== 'string') return regex
  throw new KafkaError(Code.invalidRegularExpression, `the regular expression is invalid: ${regex}`)
}

/**
 * Replaces each `\Q…\E`, as Java's `Pattern.quote` writes it, with the escaped text. The longer escapes of
 * `RegExp.escape` would count toward the limit on the expression's size.
 */
function withoutQuotes(source: string): string {
  return source.replace(
    /\\Q(.*?)(?:\\E|$)|\\./gs,
    (other, quoted?: string) => quoted?.replace(/[\\^$.*+?()[\]{}|-]/g, '\\$&') ?? other,
  )
}

function* matchingStreams(
  { view, may }: RequestContext,
  regex: Regex,
  cost: { topics: number },
): Generator<undefined, string[]> {
  const matches: string[] = []
  const [all, counter] = [view.allStreamMetadata(), { steps: 0 }]
  for (const { name } of all) {
    const topic = isListed(name) && may('read stream', name) ? topicOf(name) : undefined
    if (topic !== undefined && regex.matches(Buffer.from(topic), counter)) matches.push(name)
    if (counter.steps > REGEX_STEPS_MAX) {
      const message = `the regular expression takes more than ${REGEX_STEPS_MAX} steps to match all topics`
      throw new KafkaError(Code.invalidRegularExpression, message)
    }
    yield
  }
  cost.topics += all.length + counter.steps / REGEX_STEPS_PER_TOPIC
  return matches
}
