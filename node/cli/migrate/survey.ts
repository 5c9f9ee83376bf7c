/**
 * Measures the selected keys of one side: what they are, how much of each of meshmq's limits they would use, and
 * whether a server would refuse to copy or delete them.
 */

import { limits } from '../../../wire/limits.ts'
import { isLongName, nameOfKey } from '../../redis-keyspace/base/names.ts'
import { retrying } from './connection.ts'
import { classify } from './frameworks.ts'
import { configureProbe, discarded, readProbe, refusalOf, writeProbe } from './probes.ts'
import { bytesOf, ELEMENT_BYTES_MAX, type Key, readKeys, readPages, TYPES } from './read.ts'
import { type Bytes, bytesOfText } from './resp.ts'
import { type Database, type Migration, type Pair, shownKey } from './server.ts'

export const REDIS_LIMITS = [
  'redisKeys',
  'redisBytes',
  'redisMemory',
  'queues',
  'partitions',
  'redisGroups',
  'redisPendingEntries',
] as const

const COUNTERS = [
  ...REDIS_LIMITS,
  ...(['diskBytes', 'redisConsumers', 'queuedMessages'] as const),
  ...(['keys', 'bytes', 'expiringFields', 'deletedPending', 'scripted', 'uncopyable'] as const),
] as const
type Counts = Record<(typeof COUNTERS)[number], number>

const NO_COUNTS = Object.fromEntries(COUNTERS.map((name) => [name, 0])) as Readonly<Counts>

export interface Survey {
  readonly counts: Counts
  readonly types: Record<string, number>
  readonly frameworks: Set<string>
  /** The first keys. */
  readonly examples: string[]
  /** Why the first of the `uncopyable` keys cannot be copied. */
  readonly problems: string[]
  /** The first refusal that the copy of a key, or its deletion, would get. */
  refusal?: string | undefined
  /** The destination's keys that other protocols use. If `--replace` keeps them, they count for nothing else. */
  readonly shared: string[]
  /** The streams that go to disk with too many pending entries for a conversion. */
  readonly unconvertible: string[]
  longestString: number
}

const EXAMPLES_MAX = 3
/** The heap that a resident key needs beyond its bytes, as in docs/operations/resources.md. */
const KEY_HEAP = 360
const heapByType: Readonly<Record<string, readonly [ofKey: number, ofRow: number]>> = {
  string: [20, 0],
  list: [520, 56],
  set: [370, 80],
  zset: [860, 130],
  hash: [600, 114],
  stream: [560, 144],
}
const SMALL_HASH_HEAP = [68, 4] as const
const STREAM_STRING_HEAP = 28
const GROUP_HEAP = [
  ['redisGroups', 2_300],
  ['redisConsumers', 140],
  ['redisPendingEntries', 180],
] as const
/** The quota `diskBytes` adds this to each message and value, and rounds messages up. A length in a message takes 2 bytes. */
const [DISK_BYTES_EACH, DISK_ROUNDING] = [64, 1.02]
/** The most fields and values in a stream's entry that fit into one request to meshmq. */
const ENTRY_STRINGS_MAX = 2 ** 17 - 3
const ESCAPES = 'after percent-encoding'
const EXCEEDS = `exceeds ${limits.nameBytesMax} bytes (${ESCAPES})`

/** With `isReplacing`, the destination's keys are about to be deleted. */
export async function survey(
  { pairs, match, destination }: Migration,
  side: keyof Pair,
  isReplacing: boolean,
  onProgress: (keys: number) => void,
): Promise<Survey> {
  const counts = { ...NO_COUNTS }
  const result: Survey = {
    counts,
    types: {},
    frameworks: new Set(),
    examples: [],
    problems: [],
    shared: [],
    unconvertible: [],
    longestString: 0,
  }
  const residentPrefixes = destination.residentPrefixes.map(bytesOfText)
  for (const pair of pairs) {
    const database = pair[side]
    const shared = side === 'to' ? await database.sharedKeys(match) : new Set<Bytes>()
    for (const key of shared) result.shared.push(shownKey(database, key))
    if (side === 'to' && destination.isMeshmq && isReplacing) result.refusal ??= await protectionOf(pair, match)
    const spared = isReplacing ? shared : new Set<Bytes>()
    if (spared.size > 0) result.refusal ??= await collisionOf(pair, spared)
    for await (const page of database.scan(match)) {
      const [keys, measures] = [page.keys.filter((key) => !spared.has(key)), [] as Measure[]]
      await retrying(() =>
        readKeys(database, keys, async (key, i) => {
          const measured = await measure(database, key, pair.to, residentPrefixes)
          measures[i] = measured
          if (result.refusal !== undefined || key.type === 'none' || (side === 'to' && !isReplacing)) return
          const refusal = await keyRefusal(pair, side, key, measured, match !== undefined)
          result.refusal ??= refusal
        }),
      )
      for (const [i, { type, framework, problem, longestString, counts: own }] of measures.entries()) {
        if (type === 'none') continue
        for (const name of COUNTERS) counts[name] += own[name]
        result.longestString = Math.max(result.longestString, longestString)
        result.types[type] = (result.types[type] ?? 0) + 1
        if (framework !== undefined) result.frameworks.add(framework)
        if (++counts.keys <= EXAMPLES_MAX) result.examples.push(shownKey(database, keys[i]!))
        if (own.partitions > 0 && own.redisPendingEntries > limits.convertedPendingMax)
          result.unconvertible.push(shownKey(database, keys[i]!))
        if (problem !== undefined && ++counts.uncopyable <= EXAMPLES_MAX)
          result.problems.push(`${shownKey(database, keys[i]!)} ${problem}`)
      }
      onProgress(counts.keys)
    }
  }
  return result
}

async function protectionOf({ to }: Pair, match: string | undefined): Promise<string | undefined> {
  for await (const { keys } of to.pages(match, '0', 'protected')) {
    if (keys.length > 0) return `the destination's key ${shownKey(to, keys[0]!)} is protected: see 'meshmq protect ls'`
  }
  return undefined
}

async function collisionOf({ from, to }: Pair, spared: ReadonlySet<Bytes>): Promise<string | undefined> {
  for await (const { keys } of from.scan(undefined)) {
    const taken = keys.find((key) => spared.has(key))
    if (taken !== undefined) return collisionProblem(to, taken)
  }
  return undefined
}

export function collisionProblem(to: Database, key: Bytes): string {
  return `the source's key ${shownKey(to, key)} would replace a queue or stream of another protocol; select other keys with --match, or name another database`
}

/** Probes what the copy does with a key of the source, or what `--replace` does with a key of the destination. */
async function keyRefusal(
  { from, to }: Pair,
  side: keyof Pair,
  { name, type, deadline }: Key,
  { isObject }: Measure,
  hasPattern: boolean,
): Promise<string | undefined> {
  const isConfigured = isObject && (side === 'to' || type === 'stream' || Number.isFinite(deadline))
  const write = writeProbe(name)
  const writes = to.server.isMeshmq ? discarded(write, ...(isConfigured ? [configureProbe(name)] : [])) : [write]
  let refusal = await refusalOf(to.connection, [...writes, readProbe(name, isObject ? type : '')])
  // The source may have a key that it hides from its user, and that the copy would therefore not bring back.
  if (side === 'to' && hasPattern && from.server.isMeshmq)
    refusal ??= await refusalOf(from.connection, [['EXISTS', name]])
  return refusal?.message
}

interface Measure {
  /** Whether the key is a queue or a stream on disk in meshmq. */
  readonly isObject: boolean
  readonly type: string
  readonly framework: string | undefined
  readonly problem: string | undefined
  readonly longestString: number
  readonly counts: Counts
}

/** `target` is the database into which the key is copied. */
async function measure(
  database: Database,
  key: Key,
  target: Database,
  residentPrefixes: readonly Bytes[],
): Promise<Measure> {
  const { name, type } = key
  const { framework, form } = await classify(database, key)
  const counts = { ...NO_COUNTS, bytes: name.length }
  let [rows, strings, largest, widest, hasLongLabel] = [0, 0, 0, 0, false]
  let [longestString, labelBytes] = [name.length, 0]
  await readPages(database, key, (parts) => {
    for (const part of parts) {
      if (part.kind === 'group') {
        counts.redisGroups++
        counts.redisConsumers += part.consumers.length
        labelBytes += part.group.length + bytesOf(part.consumers)
        hasLongLabel ||= [part.group, ...part.consumers].some((label) => lengthOfName(label, 0) !== 'short')
      }
      if (part.kind === 'pending') {
        counts.redisPendingEntries += part.entries.length
        counts.deletedPending += part.deleted
      }
      if (part.kind !== 'rows') continue
      counts.expiringFields += part.deadlines?.filter(Number.isFinite).length ?? 0
      for (const row of part.rows) {
        // A score and an entry's id are stored as numbers.
        const bytes =
          type === 'zset' ? row[0]!.length + 8 : bytesOf(row) + (type === 'stream' ? 16 - row[0]!.length : 0)
        counts.bytes += bytes
        largest = Math.max(largest, bytes)
        for (const string of row) longestString = Math.max(longestString, string.length)
        widest = Math.max(widest, row.length - 1)
        strings += row.length - 1
        rows++
      }
    }
  })
  const nameLength = lengthOfName(name, target.number)
  const hasResidentName = nameLength !== 'short' || residentPrefixes.some((prefix) => name.startsWith(prefix))
  const isCollection = type === 'list' || type === 'stream'
  const isObject = isCollection && form !== 'resident' && !hasResidentName
  const isResident = !isObject && !(type === 'string' && largest > 1024 && nameLength === 'short')
  const isSmallHash = type === 'hash' && rows <= 128 && counts.bytes <= 4096
  const [ofKey, ofRow] = isSmallHash ? SMALL_HASH_HEAP : (heapByType[type] ?? [0, 0])
  const ofGroups = labelBytes + GROUP_HEAP.reduce((sum, [counter, bytes]) => sum + bytes * counts[counter], 0)
  const ofStream = type === 'stream' ? STREAM_STRING_HEAP * strings + ofGroups : 0
  const heap = KEY_HEAP + ofKey + ofRow * rows + counts.bytes + ofStream
  if (!isObject) Object.assign(counts, { redisKeys: 1, redisBytes: counts.bytes, redisMemory: isResident ? heap : 0 })
  else Object.assign(counts, type === 'list' ? { queues: 1, queuedMessages: rows } : { partitions: 1 })
  counts.diskBytes = isObject
    ? DISK_ROUNDING * (counts.bytes + (DISK_BYTES_EACH + 2) * rows + 2 * strings)
    : counts.bytes + DISK_BYTES_EACH
  counts.scripted = Number(isCollection && form === 'resident')
  let problem = problemOf(key, largest, isResident)
  if (nameLength === 'too long') problem = `has a name of more than 8 KiB (${ESCAPES})`
  else if (hasLongLabel) problem = `has a group or a consumer whose name ${EXCEEDS}`
  else if (widest > ENTRY_STRINGS_MAX) problem = `has an entry with more than ${ENTRY_STRINGS_MAX >> 1} fields`
  else if (counts.queuedMessages > limits.queueMessagesMax)
    problem = `has more than ${limits.queueMessagesMax} elements`
  return { type, isObject, framework, problem, longestString, counts }
}

/** Only a resident key can have a `long` name in meshmq. */
function lengthOfName(name: Bytes, database: number): 'short' | 'long' | 'too long' {
  try {
    return isLongName(nameOfKey(name, database)) ? 'long' : 'short'
  } catch {
    return 'too long'
  }
}

function problemOf({ type, deadline }: Key, largest: number, isResident: boolean): string | undefined {
  if (!(TYPES as readonly string[]).includes(type)) return `has the type ${type}, which belongs to a module`
  if (largest > ELEMENT_BYTES_MAX) return `has a value of more than ${ELEMENT_BYTES_MAX} bytes`
  if (!isResident && Number.isFinite(deadline) && deadline - performance.now() > limits.ttlMsMax)
    return 'has a TTL of more than ten years'
  return undefined
}
