/** For a declaration that has found a matching queue, and so sends no settings. */

import { MeshError } from '../../../wire/errors.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { AdapterHost } from './adapter.ts'

/**
 * Counts as a declaration, so the queue stays even if a push of Redis has created it. Resolves with false if the queue has
 * gone meanwhile. Needs machine version 5.
 */
export async function keepQueue(
  client: { command(command: ControlCommand): Promise<unknown> },
  replica: Pick<AdapterHost['replica'], 'queueBrief'>,
  queue: string,
): Promise<boolean> {
  // A queue with the settings of a protocol was declared before, and needs no log entry.
  if (replica.queueBrief(queue)?.protocol !== undefined) return true
  try {
    await client.command({ type: 'configureQueue', queue, settings: {}, ifProtocol: null })
    return true
  } catch (error) {
    if (!(error instanceof MeshError) || (error.code !== 'NotFound' && error.code !== 'Conflict')) throw error
    return error.code === 'Conflict'
  }
}
