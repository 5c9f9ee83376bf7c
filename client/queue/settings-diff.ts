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
 * Adds the differing settings to the cluster's rejection, which does not name them. `query` returns the settings of the
 * existing queue. If it fails, the rejection is returned unchanged.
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
  // If no setting differs, the queue has been replaced since the rejection.
  if (differences.length === 0) return rejection
  const { code, outcome, message } = rejection
  // An exclusive queue may belong to another session, and the rejection says so.
  const subject = stats.exclusive ? `${message}: it` : `the queue '${queue}'`
  return new MeshError(code, `${subject} ${differences.join('; it ')}`, { outcome, cause: rejection })
}
