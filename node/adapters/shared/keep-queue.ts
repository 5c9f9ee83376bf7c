/** For a declaration that has found its queue. */

import { MeshError } from '../../../wire/errors.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { FixedSettings, SettingChanges } from '../../../wire/model/queue-settings.ts'
import type { AdapterHost } from './adapter.ts'

/**
 * Declares a queue that another protocol has created: its defaults yield, and it gets these settings. If they contradict
 * a choice, nothing changes, and the caller's comparison reports that. Needs machine version 6.
 */
export async function joinQueue(
  client: { command(command: ControlCommand): Promise<unknown> },
  protocol: string,
  queue: string,
  settings: FixedSettings & SettingChanges,
): Promise<void> {
  try {
    await client.command({ type: 'configureQueue', queue, settings, ifUnset: true, defaults: { protocol, names: [] } })
  } catch (error) {
    if (!(error instanceof MeshError) || !['NotFound', 'Precondition', 'Validation'].includes(error.code)) throw error
  }
}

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
