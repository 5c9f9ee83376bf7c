/**
 * Adapters store opaque settings with queues and exchanges, such as SQS's tags and policies. This file enforces the
 * cluster-wide size limit of these settings, and checks compare-and-set updates.
 */

import { limits } from '../../../wire/limits.ts'
import { type ProtocolSettings, protocolBytesOf } from '../../../wire/model/queue-settings.ts'
import { PROTOCOL_BYTES_PER_WORK } from '../base/constants.ts'
import { settingText } from '../base/setting-text.ts'
import type { Rejection } from './outcomes.ts'
import { quotaRejection } from './quotas.ts'
import type { State } from './state.ts'

export function countedBytesOf(settings: ProtocolSettings | undefined): number {
  return settings === undefined ? 0 : Math.max(0, protocolBytesOf(settings.values) - limits.protocolBytesFree)
}

/**
 * Charges the entry's work budget for reading an adapter's stored settings. Call it before the settings are compared or
 * measured. That takes long for large settings, even if the command itself is small.
 */
export function countProtocolWork(state: State, settings: ProtocolSettings | undefined): void {
  state.workUnits += Math.floor(countedBytesOf(settings) / PROTOCOL_BYTES_PER_WORK)
}

/**
 * Checks whether an adapter may replace its stored settings `previous` with `settings`. Returns a rejection if the new
 * size would exceed the cluster-wide `limits.protocolBytesMax`, or the quota of the user who created the queue or
 * exchange.
 */
export function protocolExcess(
  state: State,
  creator: string,
  previous: ProtocolSettings | undefined,
  settings: ProtocolSettings | undefined,
): Rejection | undefined {
  const added = countedBytesOf(settings) - countedBytesOf(previous)
  if (added <= 0) return undefined
  if (state.protocolBytes + state.exchanges.protocolBytes + added <= limits.protocolBytesMax)
    return quotaRejection(state, creator, 'attributeBytes', added)
  const message = `the tags, policies and other settings of adapters would exceed ${limits.protocolBytesMax} bytes`
  return { code: 'LimitExceeded', message }
}

/**
 * A compare-and-set check: returns a rejection unless the present settings equal those that the client expects. An
 * `expected` of null stands for no settings.
 */
export function protocolConflict(present: ProtocolSettings | undefined, expected: unknown): Rejection | undefined {
  if (settingText(present) === settingText(expected ?? undefined)) return undefined
  return { code: 'Conflict', message: 'the settings of the protocol have changed meanwhile' }
}
