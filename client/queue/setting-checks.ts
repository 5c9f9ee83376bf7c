/** Validates the settings of a queue, and waits until the cluster knows them. */
import { rejectProblem } from '../../wire/model/name-checks.ts'
import { type QueueSettingName, queueSettingProblem, queueSettings } from '../../wire/model/queue-settings.ts'
import type { Session } from '../session.ts'

/** Throws MeshError Validation for an invalid value of a queue setting. Null unsets a setting that can change. */
export function checkSetting(name: string, value: unknown): void {
  if (value === null && !queueSettings[name as QueueSettingName].isFixed) return
  rejectProblem(queueSettingProblem(name as QueueSettingName, value))
}

/**
 * Waits until the cluster's machine version has all these settings, and resolves with the unused part of `timeoutMs`.
 * Returns undefined if it has them already, so that the caller's command stays in order with its publishes.
 */
export function untilSettingsApply(
  { machineVersion }: Session,
  names: readonly string[],
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<number> | undefined {
  const versionOf = (name: string) => queueSettings[name as QueueSettingName].machineVersion
  const missing = names.filter((name) => !machineVersion.isInForce(versionOf(name)))
  if (missing.length === 0) return undefined
  return machineVersion.until(Math.max(...missing.map(versionOf)), `setting '${missing[0]}'`, timeoutMs, signal)
}
