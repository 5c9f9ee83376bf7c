/**
 * Records the users whose permissions a queue's `deadLetter` and a stream group depend on, so that a revocation reaches
 * what a user has set up earlier (ADR 47).
 */
import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import { settingText } from '../base/setting-text.ts'
import { isDeniedTo, may } from '../routing/authorize.ts'
import { denyAuthor, forwards } from '../routing/dead-letter-permissions.ts'
import type { Queue, State } from '../state/state.ts'

/**
 * Call it after the user has declared the queue's `deadLetter`, which was `before` until then. Repeating the setting
 * makes a user its author only if the former author has lost the permissions, and this user has them.
 */
export function recordAuthor(
  state: State,
  queue: Queue,
  user: string,
  before: StoredQueueSettings['deadLetter'],
): void {
  if (!state.rules.checksEveryPath) return
  const { deadLetter } = queue.settings
  if (settingText(deadLetter) !== settingText(before)) queue.deadLetterAuthor = forwards(deadLetter) ? user : ''
  else if (denyAuthor(state, queue) && !denyAuthor(state, queue, user)) queue.deadLetterAuthor = user
}

/**
 * Call it before a user is removed. What the user was permitted to set up stays in effect, since other users rely on it
 * after credentials are rotated. What was refused stays refused.
 */
export function releaseAuthor(state: State, user: string): void {
  if (!state.rules.checksEveryPath) return
  state.workUnits += state.queues.size
  for (const queue of state.queues.values()) {
    if (queue.deadLetterAuthor === user && !denyAuthor(state, queue)) queue.deadLetterAuthor = ''
  }
}

/**
 * At the upgrade to machine version 7, takes the creator of each queue as the author. If the creator merely lacks the
 * permissions, an operator may have made the setting or narrowed the permissions on purpose, so the queue gets none.
 */
export function recordExistingAuthors(state: State): void {
  for (const queue of state.queues.values()) {
    const { creator, group, settings } = queue
    if (state.users.get(creator) === undefined) continue
    if (group !== undefined && may(state, { user: creator }, 'read stream', group.stream.name)) group.reader = creator
    if (forwards(settings.deadLetter) && (!denyAuthor(state, queue, creator) || hasDeniedEnd(state, queue)))
      queue.deadLetterAuthor = creator
  }
}

/** Whether the queue or the destination that its `deadLetter` names is denied to the queue's creator. */
function hasDeniedEnd(state: State, { name, creator, group, settings: { deadLetter: to } }: Queue): boolean {
  const { topic, exchange, key } = (typeof to === 'string' ? { key: to } : to) as Record<string, string | undefined>
  const target = topic ?? (exchange === TOPICS_EXCHANGE ? key : exchange || key)
  return (
    isDeniedTo(state, creator, 'read', name) ||
    state.deniedFeed(state.users.get(creator), name) !== undefined ||
    (group !== undefined && isDeniedTo(state, creator, 'read stream', group.stream.name)) ||
    (target !== undefined &&
      (isDeniedTo(state, creator, 'write', target) || isDeniedTo(state, creator, 'publish', target)))
  )
}
