/** For a declaration that has found a matching queue, and so sends no settings. */

import { MeshError } from '../../../wire/errors.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'

/**
 * Counts as a declaration, so the queue stays even if a push of Redis has created it. Resolves with false if the queue has
 * gone meanwhile. Needs machine version 5.
 */
export async function keepQueue(
  client: { command(command: ControlCommand): Promise<unknown> },
  queue: string,
): Promise<boolean> {
  try {
    await client.command({ type: 'configureQueue', queue, settings: {}, ifProtocol: null })
    return true
  } catch (error) {
    if (!(error instanceof MeshError) || (error.code !== 'NotFound' && error.code !== 'Conflict')) throw error
    // A queue with the settings of a protocol was declared before.
    return error.code === 'Conflict'
  }
}
