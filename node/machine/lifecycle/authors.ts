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
 * Records the user as the author of the queue's `deadLetter` if the setting differs from `before`. If it is unchanged,
 * the user becomes the author only if the user has the needed permissions and the former author lost them.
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
 * Clears a user, before its removal, as the author of the `deadLetter` settings that it is permitted to have. They stay
 * in effect, since others rely on them after a credential rotation. Forbidden settings stay forbidden.
 */
export function releaseAuthor(state: State, user: string): void {
  if (!state.rules.checksEveryPath) return
  state.workUnits += state.queues.size
  for (const queue of state.queues.values()) {
    if (queue.deadLetterAuthor === user && !denyAuthor(state, queue)) queue.deadLetterAuthor = ''
  }
}

/**
 * At the upgrade to machine version 7, records each queue's creator as its author. A creator who lacks the permissions
 * but has no explicit denial is not recorded, since an operator may have set up the queue on purpose.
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
