/** Names a ready message, so that a later command can find it in its backlog. */

import { defaults } from '../../../wire/limits.ts'
import type { MessageHandle } from '../../../wire/model/queued-message.ts'
import { hasKey } from './keyed-messages.ts'
import { levelOf, type MessageRange } from './order-key.ts'
import { listKey } from './priority-level.ts'

/**
 * Returns a handle for the range's first message. `Backlog.find` can look the message up by this handle as long as the
 * message is ready.
 */
export function handleOf(range: MessageRange): MessageHandle {
  const { index, position, orderIndex, orderNumber, metadata } = range
  const [level, list] = [levelOf(metadata), listKey(range)]
  return {
    index,
    position,
    ...(orderIndex !== 0 && { orderIndex, orderNumber }),
    ...(hasKey(metadata) ? { key: metadata!.key! } : level !== defaults.priority && { level }),
    ...(list !== undefined && { list }),
  }
}
