/** Expires overdue keys before WATCH, SCAN and KEYS, which read the replica directly instead of using a pipeline. */
import type { Connection } from '../command.ts'
import { sendPipeline } from '../execution/frames.ts'

/**
 * Expires keys whose TTL may have ended, and returns whether there were any. Keys expire by machine time, which only a
 * log entry advances. So this sends one read through the log, which is enough for all keys.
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
