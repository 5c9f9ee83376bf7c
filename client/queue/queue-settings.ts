/** The SDK's check of the settings of queues, before anything is sent. */
import { MeshError } from '../../wire/errors.ts'
import { type QueueSettingName, queueSettingProblem, queueSettings } from '../../wire/model/queue-settings.ts'

/** Throws MeshError Validation. Null takes a setting back, if it can change. */
export function checkSetting(name: string, value: unknown): void {
  if (value === null && !queueSettings[name as QueueSettingName].isFixed) return
  const problem = queueSettingProblem(name as QueueSettingName, value)
  if (problem !== undefined) throw new MeshError('Validation', problem)
}
