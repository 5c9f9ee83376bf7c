/** The settings of a queue as text, for checkpoints. Equal settings give the same text on each replica. */
import { parseJson } from '../../../wire/guards.ts'
import { isQueueSetting, queueSettingProblem, type StoredQueueSettings } from '../../../wire/model/queue-settings.ts'
import { settingText } from '../base/setting-text.ts'
import { CheckpointFormatError } from './format/errors.ts'

/** Encodes queue settings with their fields sorted by name, so that equal settings give the same text. */
export function settingsText(settings: StoredQueueSettings): string {
  const names = Object.keys(settings)
  return names.length === 0 ? '' : settingText(settings)
}

export function readSettings(text: string): StoredQueueSettings {
  if (text === '') return {}
  const settings = parseJson(text)
  if (settings === undefined) throw new CheckpointFormatError('the settings of a queue are not JSON')
  for (const [name, value] of Object.entries(settings as object)) {
    const isKnown = isQueueSetting(name) && name !== 'durable' && name !== 'exclusive'
    if (!isKnown || queueSettingProblem(name, value) !== undefined) {
      throw new CheckpointFormatError(`a queue has the setting '${name}' with a value that it cannot have`)
    }
  }
  return settings as StoredQueueSettings
}
