/** Sets, removes and lists the settings with which operators override those of queues. */

import { MeshError } from '../../wire/errors.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import type { QueueOverride } from '../../wire/frames/queries.ts'
import { checkPattern } from '../../wire/model/name-checks.ts'
import { type ChangeableSettings, type QueueSettingName, queueSettings } from '../../wire/model/queue-settings.ts'
import type { CallOptions } from '../base/abort.ts'
import type { Settings } from '../base/connect-options.ts'
import { rejectUnknown } from '../base/options.ts'
import { type GivenSettings, readSettings, untilSettingsApply } from '../queue/setting-checks.ts'
import type { Session } from '../session.ts'

export async function setQueues(
  session: Session,
  settings: Settings,
  queues: string,
  changes: GivenSettings,
  options?: CallOptions,
): Promise<void> {
  const names = changeableSettings()
  rejectUnknown('setQueues', changes, names, 'second')
  const given = readSettings(changes)
  if (Object.keys(given).length === 0)
    throw new MeshError('Validation', `setQueues needs a setting: ${names.join(', ')}`)
  await override(session, settings, queues, given, rejectUnknown('setQueues', options))
}

export async function unsetQueues(
  session: Session,
  settings: Settings,
  queues: string,
  changes?: readonly (keyof ChangeableSettings)[],
  options?: CallOptions,
): Promise<void> {
  const known: readonly string[] = changeableSettings()
  const unknown = changes?.find((name) => !known.includes(name))
  if (unknown !== undefined) {
    throw new MeshError('Validation', `unsetQueues knows no setting '${unknown}'; it knows ${known.join(', ')}`)
  }
  const given = changes === undefined ? null : Object.fromEntries(changes.map((name) => [name, null]))
  await override(session, settings, queues, given, rejectUnknown('unsetQueues', options))
}

export async function listQueueOverrides(session: Session, options?: CallOptions): Promise<QueueOverride[]> {
  const signal = rejectUnknown('queueOverrides', options)
  return await session.queries.ask('overrides', { consistent: true }, { signal })
}

async function override(
  session: Session,
  settings: Settings,
  queues: string,
  changes: Extract<ControlCommand, { type: 'overrideSettings' }>['settings'],
  signal: AbortSignal | undefined,
): Promise<void> {
  checkPattern(queues)
  const leftMs = await untilSettingsApply(session, Object.keys(changes ?? {}), settings.publishTimeoutMs, signal)
  const command = { type: 'overrideSettings', queues, settings: changes } as const
  await session.publisher.command(command, leftMs ?? settings.publishTimeoutMs, undefined, signal)
}

function changeableSettings(): (keyof ChangeableSettings)[] {
  const names = Object.keys(queueSettings) as QueueSettingName[]
  return names.filter((name) => !queueSettings[name].isFixed) as (keyof ChangeableSettings)[]
}
