/** The opaque settings of adapters: their shared limit, and conditional changes. */
import { limits } from '../../../wire/limits.ts'
import { type ProtocolSettings, protocolBytesOf } from '../../../wire/model/queue-settings.ts'
import { PROTOCOL_BYTES_PER_WORK } from '../base/constants.ts'
import { settingText } from '../base/setting-text.ts'
import type { Rejection } from './outcomes.ts'
import type { State } from './state.ts'

/** What the settings use of `limits.protocolBytesMax`. */
export function countedBytesOf(settings: ProtocolSettings | undefined): number {
  return settings === undefined ? 0 : Math.max(0, protocolBytesOf(settings.values) - limits.protocolBytesFree)
}

/** Call it before stored settings are compared or measured. That takes long for large ones, however small the command is. */
export function countProtocolWork(state: State, settings: ProtocolSettings | undefined): void {
  state.walked += Math.floor(countedBytesOf(settings) / PROTOCOL_BYTES_PER_WORK)
}

/** Says why the settings cannot replace the former ones. */
export function protocolExcess(
  state: State,
  former: ProtocolSettings | undefined,
  settings: ProtocolSettings | undefined,
): Rejection | undefined {
  const added = countedBytesOf(settings) - countedBytesOf(former)
  if (added <= 0 || state.protocolBytes + state.exchanges.protocolBytes + added <= limits.protocolBytesMax)
    return undefined
  const message = `the tags, policies and other settings of adapters would exceed ${limits.protocolBytesMax} bytes`
  return { code: 'LimitExceeded', message }
}

/** Rejects a change that was computed from other settings than the present ones. Null stands for none. */
export function protocolConflict(present: ProtocolSettings | undefined, expected: unknown): Rejection | undefined {
  if (settingText(present) === settingText(expected ?? undefined)) return undefined
  return { code: 'Conflict', message: 'the settings of the protocol have changed meanwhile' }
}
