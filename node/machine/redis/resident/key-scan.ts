/** Counts and lists the keys of a database: its values, its lists and streams, and the changes of a transaction. */

import { type Meter, STEP_UNITS } from '../../../redis-keyspace/base/meter.ts'
import { DATABASES, databaseOf } from '../../../redis-keyspace/base/names.ts'
import { keyDirectoryOf, type State } from '../../state/state.ts'
import { listLength, visibleKindOf } from '../commands/keys.ts'
import { hashOfName, PAGE_KEYS_MAX, scanValues, valueCount } from '../directory.ts'
import { isSpared, keyExpiresMs, objectAt, valueAt } from '../rules/key-names.ts'
import { type Draft, type Drafts, dropIfEmpty, isPresent } from './drafts.ts'

/** The cost of checking whether a queue, a stream or an uncommitted key belongs in a SCAN reply. */
const NAME_UNITS = 4 * STEP_UNITS

export interface KeyPage {
  readonly names: string[]
  /** The cursor for the next SCAN call, or 0 if the scan is complete. */
  readonly cursor: number
}

export function keyCount(state: State, database: number, meter: Meter, drafts?: Drafts): number {
  let count = valueCount(state, database) + objectNames(state, database, meter).length
  for (const draft of changesOf(drafts, database, meter))
    count += Number(isPresent(draft)) - Number(draft.row !== undefined)
  return count
}

export interface KeyCount {
  keys: number
  /** The number of keys with a TTL. */
  expiring: number
  hashesWithFieldTtls: number
}

/** Counts the keys of all databases, with one pass over the queues and streams. */
export function keyCounts(state: State): KeyCount[] {
  const counts = Array.from({ length: DATABASES }, (_, database) => ({
    keys: valueCount(state, database),
    expiring: keyDirectoryOf(state)?.expiringKeys[database] ?? 0,
    hashesWithFieldTtls: keyDirectoryOf(state)?.hashesWithFieldTtls[database] ?? 0,
  }))
  for (const name of [...state.queues.keys(), ...state.streams.keys()]) {
    if (!isObjectKey(state, name) || isSpared(state, name)) continue
    const count = counts[databaseOf(name)]!
    count.keys++
    if (Number.isFinite(keyExpiresMs(objectAt(state, name)))) count.expiring++
  }
  return counts
}

/**
 * The cursor is a hash value, so it is valid at every node, and stays valid when keys are added or deleted.
 * `withSpared` adds the queues and streams of other protocols. Only names with the `prefix` are returned.
 */
export function scanKeys(
  state: State,
  database: number,
  cursor: number,
  count: number,
  meter: Meter,
  drafts?: Drafts,
  withSpared = false,
  prefix = '',
): KeyPage {
  // Every SCAN call visits all queues and streams. Return at least as many keys, to amortize that cost.
  const wanted = Math.min(PAGE_KEYS_MAX, Math.max(count, state.queues.size + state.streams.size))
  const page = scanValues(state, database, cursor, wanted, prefix)
  meter.charge(STEP_UNITS * page.work)
  const isInPage = (name: string) => hashOfName(name) >= cursor && (page.cursor === 0 || hashOfName(name) < page.cursor)
  const names = new Set([
    ...page.names,
    ...objectNames(state, database, meter, prefix, withSpared).filter(isInPage).sort(),
  ])
  for (const draft of changesOf(drafts, database, meter)) {
    if (!isPresent(draft)) names.delete(draft.name)
    else if (isInPage(draft.name)) names.add(draft.name)
  }
  return { names: [...names], cursor: page.cursor }
}

/** A script that looks for keys by a prefix must not exceed its budget in a large database. */
export function namesWithPrefix(
  state: State,
  database: number,
  prefix: string,
  meter: Meter,
  drafts: Drafts,
): string[] {
  const names = new Set(objectNames(state, database, meter, prefix).sort())
  for (const name of keyDirectoryOf(state)?.names[database]?.withPrefix(prefix) ?? []) {
    meter.charge(NAME_UNITS)
    if (valueAt(state, name) !== undefined) names.add(name)
  }
  for (const draft of changesOf(drafts, database, meter)) {
    if (isPresent(draft)) names.add(draft.name)
    else names.delete(draft.name)
  }
  return [...names].filter((name) => name.startsWith(prefix))
}

function objectNames(state: State, database: number, meter: Meter, prefix = '', withSpared = false): string[] {
  const { queues, streams } = state
  meter.charge(STEP_UNITS * (queues.size + streams.size))
  const names = [...queues.keys(), ...streams.keys()].filter((name) => name.startsWith(prefix))
  meter.charge(NAME_UNITS * names.length)
  return names.filter(
    (name) => databaseOf(name) === database && isObjectKey(state, name) && (withSpared || !isSpared(state, name)),
  )
}

function isObjectKey(state: State, name: string): boolean {
  const kind = visibleKindOf(state, name)
  return kind === 'list' ? listLength(state.queues.get(name)!) > 0 : kind === 'stream'
}

function changesOf(drafts: Drafts | undefined, database: number, meter: Meter): Draft[] {
  meter.charge(NAME_UNITS * (drafts?.byName.size ?? 0))
  return [...(drafts?.byName.values() ?? [])]
    .filter(({ name, isChanged }) => isChanged && databaseOf(name) === database)
    .map(dropIfEmpty)
}
