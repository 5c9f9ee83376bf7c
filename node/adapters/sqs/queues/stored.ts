/**
 * The values that the SQS adapter stores in a queue's `protocol` setting: tags, move tasks, and the SQS attributes that
 * match no meshmq setting.
 */

import { MeshError } from '../../../../wire/errors.ts'
import { hasLoneSurrogate } from '../../../../wire/model/name-checks.ts'
import type { ProtocolSettings, QueueSettings, SettingChanges } from '../../../../wire/model/queue-settings.ts'
import { invalidParameter } from '../codec/errors.ts'
import type { Call } from '../operation.ts'
import { type NamedQueue, queueNamed } from './names.ts'

const PROTOCOL = 'sqs'
/** How often a compare-and-set of a queue or topic is tried. Each conflict means that another change has succeeded. */
const ATTEMPTS_MAX = 20

export type Stored = Map<string, string>

export function storedValue({ protocol }: Pick<QueueSettings, 'protocol'>, name: string): string | undefined {
  const value = protocol?.name === PROTOCOL ? protocol.values[name] : undefined
  return typeof value === 'string' ? value : undefined
}

export function storedOf({ protocol }: Pick<QueueSettings, 'protocol'>): Stored {
  const values = protocol?.name === PROTOCOL ? Object.entries(protocol.values) : []
  return new Map(values.map(([name, value]) => [name, String(value)]))
}

export function protocolOf(stored: Stored): ProtocolSettings {
  if ([...stored].flat().some(hasLoneSurrogate)) {
    throw invalidParameter('A tag or an attribute has half of a surrogate pair.')
  }
  return { name: PROTOCOL, values: Object.fromEntries(stored) }
}

/** Needs no wait: by the time that a conflict is reported, the local replica has the other change. */
export async function retryConflicts(change: () => Promise<unknown>): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return void (await change())
    } catch (error) {
      if (!(error instanceof MeshError) || error.code !== 'Conflict' || attempt === ATTEMPTS_MAX) throw error
    }
  }
}

/**
 * Changes the queue by compare-and-set, so no concurrent change is lost. `change` edits the stored values, and may
 * return changes of other settings.
 */
export function updateQueue(
  call: Call,
  name: string,
  change: (stored: Stored, queue: NamedQueue) => SettingChanges | undefined,
): Promise<void> {
  return retryConflicts(async () => {
    const queue = await queueNamed(call, name, 'configure')
    const { protocol = null } = queue.settings
    if (protocol !== null && protocol.name !== PROTOCOL) {
      throw invalidParameter(
        `The queue has settings of the protocol '${protocol.name}', which this change would replace.`,
      )
    }
    const stored = storedOf(queue.settings)
    const settings = { ...change(stored, queue), protocol: protocolOf(stored) }
    await call.client.command({ type: 'configureQueue', queue: name, settings, ifProtocol: protocol })
  })
}
