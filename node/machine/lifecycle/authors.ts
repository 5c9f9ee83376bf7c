/**
 * Records which user set up a queue's `deadLetter` or a stream group. This user is called the *author*. Revoking the
 * author's permissions then also affects what the author set up earlier (ADR 47).
 */

import { TOPICS_EXCHANGE } from '../../../wire/model/exchange.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import type { StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import { settingText } from '../base/setting-text.ts'
import { isDeniedTo, may } from '../routing/authorize.ts'
import { denyAuthor, forwards } from '../routing/dead-letter-permissions.ts'
import type { Queue, State } from '../state/state.ts'

/**
 * Records which user set the queue's `deadLetter` (its *author*). `user` becomes the author by changing the setting
 * from `before`. `user` also takes over an unchanged setting if the old author has lost the needed permissions and
 * `user` has them.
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
 * Call it before a user is removed. A queue's `deadLetter` setting is checked against the permissions of the user who
 * set it, its author. This clears the author of the user's permitted settings, so that they keep working after a
 * credential rotation. Forbidden settings keep their author, and so stay forbidden.
 */
export function releaseAuthor(state: State, user: string): void {
  if (!state.rules.checksEveryPath) return
  state.workUnits += state.queues.size
  for (const queue of state.queues.values()) {
    if (userNameOf(queue.deadLetterAuthor) === user && !denyAuthor(state, queue)) queue.deadLetterAuthor = ''
  }
}

/**
 * At the upgrade to machine version 7, records each queue's creator as the user who set its `deadLetter` (the
 * *author*). The exception is a creator who lacks the needed permissions without being explicitly denied them. An
 * operator may have set up such a queue on purpose.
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

/** Whether the queue's creator is explicitly denied access to the queue or to its dead-letter target. */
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
