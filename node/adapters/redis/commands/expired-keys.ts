/** Expiry for the commands that read the replica without a plan: WATCH, SCAN and KEYS. */
import type { Connection } from '../command.ts'
import { sendPipeline } from '../execution/frames.ts'

/**
 * Sends a read through the log if the TTL of one of the keys may have ended, and returns whether it has done so. Only a
 * log entry advances machine time, and one entry does that for all keys.
 */
export async function expireDueKeys(connection: Connection, names: readonly string[]): Promise<boolean> {
  const { redis } = connection.services.host
  const name = redis.firstDue(names)
  if (name === undefined) return false
  await sendPipeline(redis, await connection.client(), [
    { operations: [{ type: 'describe', name, isExistenceOnly: true }] },
  ])
  return true
}
