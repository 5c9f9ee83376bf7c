/**
 * A worker may disconnect once it has ended a streamed reply. But the caller's credit goes to the worker's session, which
 * also has the chunks that were not read. So that session gives up all else that it holds, and stays for a while.
 */
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'

/** How long the callers have for the rest of their streams, milliseconds. */
const LINGER_MS = 300_000

export interface SessionEnd {
  /** Resolves when the session holds nothing that another connection could need. */
  readonly released: Promise<void>
  readonly closed: Promise<void>
}

/** Call it after the connection's channels have closed, which fails the streams that have not ended. Nothing rejects. */
export function endSession(client: Client, exclusiveQueuesOf: (client: Client) => readonly string[]): SessionEnd {
  const raw = RawClient.of(client)
  if (!raw.hasUnreadStreams) {
    const closed = client.close()
    return { released: closed, closed }
  }
  const deleting = exclusiveQueuesOf(client).map((queue) => raw.command({ type: 'deleteQueue', queue }))
  const released = Promise.all(deleting).then(
    () => {},
    () => client.close(),
  )
  return { released, closed: released.then(() => raw.untilAnswered(LINGER_MS)).then(() => client.close()) }
}
