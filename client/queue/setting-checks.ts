/** Validates the settings of a queue, and waits until the cluster knows them. */
import { rejectProblem } from '../../wire/model/name-checks.ts'
import {
  type QueueSettingName,
  queueSettingProblem,
  queueSettings,
  type SettingChanges,
} from '../../wire/model/queue-settings.ts'
import { deeplyDefined, isOptions } from '../base/options.ts'
import { type EventTopic, nameOf } from '../message/topic.ts'
import type { Session } from '../session.ts'

/** Changes of a queue's settings as a call takes them, where the topic for dead letters may be a typed one. */
export type GivenSettings = Omit<SettingChanges, 'deadLetter'> & {
  /** Where the queue's dead letters go, as in `QueueSettings`. */
  readonly deadLetter?: SettingChanges['deadLetter'] | { readonly topic: EventTopic }
}

/** Returns the settings for a command, without undefined ones. Throws MeshError Validation for an invalid value. */
export function readSettings(given: GivenSettings): SettingChanges {
  const copy = { ...given }
  const route = copy.deadLetter
  if (isOptions(route) && 'topic' in route) copy.deadLetter = { ...route, topic: nameOf(route.topic as EventTopic) }
  const settings = deeplyDefined(copy) as SettingChanges
  for (const [name, value] of Object.entries(settings)) checkSetting(name, value)
  return settings
}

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
