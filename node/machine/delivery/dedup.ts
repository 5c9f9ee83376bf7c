/**
 * Messages that are stored once: while the cluster remembers the `dedupId` of a message, a second one with the same id and
 * destination is confirmed as the first one, and goes nowhere. Only a message that reached a queue is remembered.
 *
 * No id is forgotten before its time, unless its message was sent by name to a queue that is deleted. When there is no room for more, messages with a new id are refused.
 */

import type { OutcomeNotice } from '../../../wire/frames/session.ts'
import { limits } from '../../../wire/limits.ts'
import { destinedExchange, destinedQueue, exchangeDestination } from '../../../wire/model/destination.ts'
import type { FirstMessage } from '../state/dedup-ids.ts'
import type { DedupName } from '../state/dedup-key.ts'
import type { Rejection } from '../state/outcomes.ts'
import { quotaRejection } from '../state/quotas.ts'
import type { Queue, Route, Session, State } from '../state/state.ts'

/**
 * A user's ids and their destinations may have this many characters for each id of its quota. Only a message with many
 * routing keys has more.
 */
const CHARACTERS_PER_QUOTA_ID = 1024

/**
 * Returns what the names of remembered messages with this destination begin with. The id follows. A queue counts by its
 * number: a later queue of the same name has not got the message. Neither topics nor queues have a space in their names.
 */
export function dedupPlace({ queues }: Route, destination: string): string {
  if (destinedQueue(destination) !== undefined) return `#${queues[0]!.id} `
  const way = destinedExchange(destination)
  if (way === undefined) return `${destination} `
  // The key of an exchange may have spaces, and ends with a character that it cannot have.
  return `${exchangeDestination({ exchange: way.exchange, keys: way.keys })}\0 `
}

/** Returns why `count` more messages with names of this length together cannot be remembered. Undefined: there is room. */
export function dedupProblem(
  state: State,
  { user }: Session,
  count: number,
  characters: number,
): Rejection | undefined {
  const excess = user === '' ? undefined : excessOfUser(state, user, count, characters)
  const { dedup } = state
  const isTight = dedup.size + count > limits.dedupIdsMax || dedup.characters + characters > limits.dedupCharactersMax
  return excess ?? (isTight ? excessOfCluster(state, count, characters) : undefined)
}

/** Released ids do not count. */
function excessOfCluster({ dedup }: State, count: number, characters: number): Rejection | undefined {
  const { released } = dedup.accounts
  const { dedupIdsMax, dedupCharactersMax } = limits
  if (dedup.size - released.ids + count > dedupIdsMax) {
    return { code: 'LimitExceeded', message: `the cluster remembers ${dedupIdsMax} ids of messages already` }
  }
  if (dedup.characters - released.characters + characters > dedupCharactersMax) {
    const message = `the ids of messages that the cluster remembers have ${dedupCharactersMax} characters already`
    return { code: 'LimitExceeded', message }
  }
  // This bounds the memory if ids are released faster than they are swept.
  if (dedup.size <= 2 * dedupIdsMax && dedup.characters <= 2 * dedupCharactersMax) return undefined
  return { code: 'LimitExceeded', message: 'the cluster is still removing the ids of deleted queues; try again' }
}

function excessOfUser(state: State, user: string, count: number, characters: number): Rejection | undefined {
  const quota = state.users.get(user)?.quotas.dedupIds
  if (quota === undefined) return undefined
  const excess = quotaRejection(state, user, 'dedupIds', count)
  const most = quota * CHARACTERS_PER_QUOTA_ID
  if (excess !== undefined || state.dedup.accounts.charactersByUser.of(user) + characters <= most) return excess
  const message = `the dedup ids of the user '${user}' and their destinations would exceed the ${most} characters of its quota`
  return { code: 'LimitExceeded', message }
}

/** The message of the session's last sequence was stored. */
export function remember(state: State, session: Session, name: DedupName, forMs = 0): void {
  if (forMs === 0) return
  const first = { session: session.id, sequence: session.lastSequence }
  const { dedup, timeMs } = state
  const isCounted = session.user !== '' || name.queue !== 0
  const account = isCounted ? dedup.accounts.open(state.rules.hasQuotas ? session.user : '', name.queue) : undefined
  dedup.add(name, first, timeMs + forMs, timeMs, account)
  state.timers.setNoLater(state.forgetting, dedup.dueMs)
}

/** The queue is deleted. No message can have the names of those that were sent to it, so their ids stop counting. */
export function releaseDedupIds({ dedup, forgetting, rules, timers }: State, queue: Queue): void {
  if (!rules.releasesDedupIds || dedup.size === 0) return
  dedup.release(queue.id)
  timers.setNoLater(forgetting, dedup.dueMs)
}

/** What the publisher of a second message is told: which message was the first one. */
export function duplicateOf({ session, sequence }: FirstMessage): NonNullable<OutcomeNotice['result']> {
  return { session, sequence }
}
