/**
 * Deduplication of publishes. While a `dedupId` is retained, a second message with the same id and destination is
 * confirmed as the first one and not stored. An id is retained only if its message was stored, or its exchange has the
 * setting `deduplicates`.
 *
 * An id is released early only if its message was sent to a queue by name, and then in three cases: the message is
 * removed by that id, the queue is deleted, or the queue is purged with its detached deliveries. When the table is
 * full, messages with a new id are rejected.
 *
 * Unique and debounced jobs hold their ids in a table of their queue instead (apply/job-ids.ts).
 */

import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import { destinedExchange, destinedQueue, exchangeDestination } from '../../../wire/model/destination.ts'
import type { RememberedId } from '../../../wire/model/queued-message.ts'
import { atLimit, clusterLimit, raisedLimit } from '../base/cluster-limits.ts'
import type { FirstMessage } from '../state/dedup/ids.ts'
import type { IdHolder } from '../state/dedup/job-ids.ts'
import { DedupKey, nameText } from '../state/dedup/key.ts'
import type { Rejection } from '../state/outcomes.ts'
import { quotaRejection } from '../state/quotas.ts'
import type { Queue, Route, Session, State } from '../state/state.ts'
import { allowanceOf, customerOf, halfOfRest } from '../state/usage/shares.ts'

/**
 * A quota of n dedup ids also limits their total length, including their destinations, to n times this many characters.
 * Only a message with many routing keys exceeds this average.
 */
const CHARACTERS_PER_QUOTA_ID = 1024

/**
 * Returns the prefix that turns a dedup id into a dedup key for this destination. The prefix ends with a space, which
 * topics and queue names cannot contain. Queues and streams are identified by id and not by name, because a recreated
 * queue or stream has not received the earlier message.
 */
export function dedupPrefix({ queues, target: stream, dedupScope }: Route, destination: string): string {
  if (stream !== undefined) return `#${stream.id} `
  if (destinedQueue(destination) !== undefined) return `#${queues[0]!.id} `
  const target = destinedExchange(destination)
  if (target === undefined) return `${destination} `
  // NUL separates the destination from the dedup id, since a routing key may contain spaces but never NUL.
  return `${exchangeDestination({ exchange: target.exchange, keys: dedupScope === undefined ? target.keys : [] })}\0 `
}

export function retainsId({ queues, streams, dedupScope }: Route): boolean {
  return queues.length > 0 || streams !== undefined || dedupScope !== undefined
}

/** Only for messages that are sent to a queue by name. */
export function holderOf({ queues }: Route, name: DedupKey): IdHolder | undefined {
  return name.queue === 0 ? undefined : queues[0]?.jobIds?.get(nameText(name.bytes, name.length))
}

export function dedupProblem(
  state: State,
  { user }: Session,
  count: number,
  characters: number,
): Rejection | undefined {
  const excess = user === '' ? undefined : excessOfUser(state, user, count, characters)
  const { dedup } = state
  const ids = dedup.accounts.held.ids + count
  const length = dedup.accounts.held.characters + characters
  const isTight =
    dedup.size + ids > clusterLimit(state, 'dedupIds') || dedup.characters + length > limits.dedupCharactersMax
  return excess ?? (isTight ? excessOfCluster(state, ids, length) : undefined)
}

/** Checks the cluster's limits for dedup ids, without counting ids that were released but still await removal. */
function excessOfCluster(state: State, count: number, characters: number): Rejection | undefined {
  const { dedup } = state
  const { released } = dedup.accounts
  const most = clusterLimit(state, 'dedupIds')
  if (dedup.size - released.ids + count > most) {
    return atLimit(state, 'dedupIds', `the cluster remembers ${most} ids of messages already`)
  }
  // The limit on the total length of dedup ids is proportional to the limit on their number.
  const dedupIdsMax = raisedLimit(state, 'dedupIds')
  const dedupCharactersMax = Math.floor(limits.dedupCharactersMax * (dedupIdsMax / limits.dedupIdsMax))
  if (dedup.characters - released.characters + characters > dedupCharactersMax) {
    const message = `the ids of messages that the cluster remembers have ${dedupCharactersMax} characters already`
    return atLimit(state, 'dedupIds', message)
  }
  // Released dedup ids use memory until a sweep removes them, and the sweep may fall behind. So live and released ids
  // together may reach at most twice the limits.
  if (dedup.size <= 2 * dedupIdsMax && dedup.characters <= 2 * dedupCharactersMax) return undefined
  return { code: 'LimitExceeded', message: 'the cluster is still removing the ids of deleted queues; try again' }
}

function excessOfUser(state: State, user: string, count: number, characters: number): Rejection | undefined {
  const quota = state.users.get(user)?.quotas.dedupIds
  if (quota === undefined) return undefined
  const excess = quotaRejection(state, user, 'dedupIds', count)
  const most = quota * CHARACTERS_PER_QUOTA_ID
  if (excess !== undefined) return excess
  const { charactersByUser } = state.dedup.accounts
  const unused = most - charactersByUser.of(user)
  const isCustomer = customerOf(state, user, 'dedupIds') !== undefined
  const own = charactersByUser.byPrincipal.of(user) - allowanceOf(state, user, 'dedupIds') * CHARACTERS_PER_QUOTA_ID
  if (characters <= (isCustomer ? halfOfRest(unused, own) : unused)) return undefined
  const limit = `${characters <= unused ? 'its share of ' : ''}the ${most} characters of its quota`
  const message = `the dedup ids of the user '${user}' and their destinations would exceed ${limit}`
  return { code: 'LimitExceeded', message }
}

/**
 * Remembers a dedup id for `forMs`, together with the id of the message that used it. Later duplicates get that message
 * id as their result. `sequence` defaults to the session's last applied message.
 */
export function remember(
  state: State,
  session: Session,
  name: DedupKey,
  forMs = 0,
  appended?: FirstMessage['appended'],
  sequence = session.lastSequence,
): void {
  if (forMs === 0) return
  const first = { session: session.id, sequence, appended }
  const { dedup, timeMs } = state
  const isCounted = session.user !== '' || name.queue !== 0
  const account = isCounted ? dedup.accounts.open(state.rules.hasQuotas ? session.user : '', name.queue) : undefined
  dedup.add(name, first, timeMs + forMs, timeMs, account)
  state.timers.setNoLater(state.dedupExpiry, dedup.dueMs)
}

/** Frees the dedup ids of messages that were sent by name to a queue or stream, when it is deleted or purged. */
export function releaseDedupIds({ dedup, dedupExpiry, rules, timers }: State, queue: Pick<Queue, 'id'>): void {
  if (!rules.releasesDedupIds || dedup.size === 0) return
  dedup.release(queue.id)
  timers.setNoLater(dedupExpiry, dedup.dueMs)
}

/** Releases a dedup id of the queue, but only if the message with this session and sequence was the first to use it. */
export function releaseDedupId(state: State, queue: Queue, { dedupId, session, sequence }: RememberedId): void {
  const { dedup, dedupExpiry, timeMs, timers } = state
  const name = new DedupKey(`#${queue.id} ${dedupId}`)
  const first = dedup.find(name, timeMs)
  if (first?.session !== session || first.sequence !== sequence) return
  dedup.releaseOne(name, timeMs)
  timers.setNoLater(dedupExpiry, dedup.dueMs)
}

/**
 * The result for the publisher of a duplicate, which identifies the first message. It has no field `offset`, since
 * clients take that as the confirmation of a new append.
 */
export function duplicateOf({ session, sequence, appended }: FirstMessage): NonNullable<OutcomeNotice['result']> {
  if (appended === undefined) return { session, sequence }
  return { session, sequence, firstPartition: appended.partition, firstOffset: appended.offset }
}
