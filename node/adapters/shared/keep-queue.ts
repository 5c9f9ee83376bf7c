/** Handles a protocol's declaration of a queue that exists already. */

import { MeshError } from '../../../wire/errors.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { FixedSettings, SettingChanges } from '../../../wire/model/queue-settings.ts'
import type { SessionView } from './session-view.ts'

/**
 * Declares a queue that a client of another protocol has created. `settings` replace that protocol's defaults.
 *
 * Nothing changes if the user lacks the permission `configure`, or if `settings` contradict an explicitly chosen
 * setting. The caller compares the settings afterwards, and reports a mismatch.
 */
export async function joinQueue(
  client: { command(command: ControlCommand): Promise<unknown> },
  view: SessionView,
  protocol: string,
  queue: string,
  settings: FixedSettings & SettingChanges,
): Promise<void> {
  if (!view.may('configure', queue)) return
  try {
    await client.command({ type: 'configureQueue', queue, settings, ifUnset: true, defaults: { protocol, names: [] } })
  } catch (error) {
    if (!(error instanceof MeshError) || !['NotFound', 'Precondition', 'Validation'].includes(error.code)) throw error
  }
}

/**
 * Marks the queue as declared, so that it is kept even if a Redis push created it implicitly. Resolves with false if
 * the queue was deleted in the meantime.
 */
export async function keepQueue(
  client: { command(command: ControlCommand): Promise<unknown> },
  view: SessionView,
  queue: string,
): Promise<boolean> {
  // A queue that has the setting `protocol` was declared explicitly before, so no command is needed to mark it.
  if (view.queueInfo(queue)?.protocol !== undefined || !view.may('configure', queue)) return true
  try {
    await client.command({ type: 'configureQueue', queue, settings: {}, ifProtocol: null })
    return true
  } catch (error) {
    if (!(error instanceof MeshError) || (error.code !== 'NotFound' && error.code !== 'Conflict')) throw error
    return error.code === 'Conflict'
  }
}
