/**
 * Checks for the settings that adapters store with queues and exchanges, such as SQS's tags and policies, and that the
 * machine does not interpret: their cluster-wide size limit, and compare-and-set updates.
 */

import { limits } from '../../../wire/limits.ts'
import { type ProtocolSettings, protocolBytesOf } from '../../../wire/model/queue-settings.ts'
import { PROTOCOL_BYTES_PER_WORK } from '../base/constants.ts'
import { settingText } from '../base/setting-text.ts'
import type { Rejection } from './outcomes.ts'
import { quotaRejection } from './quotas.ts'
import type { State } from './state.ts'

/** How many bytes the settings count toward `limits.protocolBytesMax`. */
export function countedBytesOf(settings: ProtocolSettings | undefined): number {
  return settings === undefined ? 0 : Math.max(0, protocolBytesOf(settings.values) - limits.protocolBytesFree)
}

/**
 * Counts reading stored settings toward the entry's command budget. Call it before they are compared or measured, which
 * takes long for large settings even if the command is small.
 */
export function countProtocolWork(state: State, settings: ProtocolSettings | undefined): void {
  state.workUnits += Math.floor(countedBytesOf(settings) / PROTOCOL_BYTES_PER_WORK)
}

/**
 * Returns a rejection if replacing an adapter's `previous` settings with `settings` would take the total size of all
 * such settings in the cluster above `limits.protocolBytesMax`, or exceed the quota of the object's creator.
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
