/** Closes all clients, and reports the calls that never complete. */
import type { ClientPool } from '../workers/pool.ts'
import type { Slots } from './slots.ts'

/**
 * Resolves with the calls that hang. Each gets `withinMs` to end. The calls of consumers are checked before their
 * clients are closed, since a close may end a call that would otherwise hang for ever.
 */
export async function closeClients(
  slots: Pick<Slots, 'close'>,
  pool: Pick<ClientPool, 'hanging'>,
  withinMs: number,
): Promise<readonly string[]> {
  const before = await pool.hanging(withinMs)
  // Do not await the closing of the clients, since it may hang. The next check reports that.
  void slots.close()
  const after = await pool.hanging(withinMs)
  return [...new Set([...before, ...after])]
}
