/** Validates the settings of a queue declaration, and explains how they differ from those of an existing queue. */
import { MeshError } from '../../wire/errors.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import { type QueueSettingName, queueSettingProblem, queueSettings } from '../../wire/model/queue-settings.ts'

/** Throws MeshError Validation for an invalid value of a queue setting. Null unsets a setting that can change. */
export function checkSetting(name: string, value: unknown): void {
  if (value === null && !queueSettings[name as QueueSettingName].isFixed) return
  rejectProblem(queueSettingProblem(name as QueueSettingName, value))
}

interface Declaration {
  readonly durable?: boolean
  readonly exclusive?: boolean
}

/**
 * Extends the error of a rejected queue declaration with the settings that differ, which the cluster does not name.
 * `query` fetches the existing queue's settings. If that query fails, the error is returned unchanged.
 */
export async function withDifferences(
  rejection: MeshError,
  queue: string,
  { durable = true, exclusive = false }: Declaration,
  query: () => Promise<Required<Declaration>>,
): Promise<MeshError> {
  let stats: Required<Declaration>
  try {
    stats = await query()
  } catch {
    return rejection
  }
  const differences: string[] = []
  const compare = (name: string, is: boolean, declared: boolean) => {
    if (is !== declared) differences.push(`is ${is ? '' : 'not '}${name}, declare asked for ${name}: ${declared}`)
  }
  compare('durable', stats.durable, durable)
  compare('exclusive', stats.exclusive, exclusive)
  // If no setting differs, the queue was replaced after the declaration was rejected, so there is nothing to add.
  if (differences.length === 0) return rejection
  const { code, outcome, message } = rejection
  // For an exclusive queue the cluster's error text is kept, because it may say that another session owns the queue.
  const subject = stats.exclusive ? `${message}: it` : `the queue '${queue}'`
  return new MeshError(code, `${subject} ${differences.join('; it ')}`, { outcome, cause: rejection })
}
