/** Measures the selected keys of one side: what they are, and how much of each of meshmq's limits they would use. */
import { limits } from '../../../wire/limits.ts'
import { retrying } from './connection.ts'
import { classify } from './frameworks.ts'
import { bytesOf, ELEMENT_BYTES_MAX, type Key, readKeys, readPages, TYPES } from './read.ts'
import { type Database, type Migration, shownKey } from './server.ts'

export const REDIS_LIMITS = [
  'redisKeys',
  'redisBytes',
  'redisMemory',
  'queues',
  'partitions',
  'redisGroups',
  'redisPendingEntries',
] as const

const COUNTERS = [...REDIS_LIMITS, 'keys', 'bytes', 'expiringFields', 'deletedPending', 'uncopyable'] as const
type Counts = Record<(typeof COUNTERS)[number], number>

export interface Survey {
  readonly counts: Counts
  readonly types: Record<string, number>
  readonly frameworks: Set<string>
  /** The first keys. */
  readonly examples: string[]
  /** Why the first of the `uncopyable` keys cannot be copied. */
  readonly problems: string[]
}

const EXAMPLES_MAX = 3
/** The heap that a resident key needs beyond its bytes, as in docs/reference/capacity.md. */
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

export async function survey(
  databases: readonly Database[],
  { match, destination }: Migration,
  onProgress: (keys: number) => void,
): Promise<Survey> {
  const counts = Object.fromEntries(COUNTERS.map((name) => [name, 0])) as Counts
  const result: Survey = { counts, types: {}, frameworks: new Set(), examples: [], problems: [] }
  const { residentPrefixes } = destination
  for (const database of databases) {
    for await (const { keys } of database.scan(match)) {
      const measures: Measure[] = []
      await retrying(() =>
        readKeys(database, keys, async (key, i) => {
          measures[i] = await measure(database, key, residentPrefixes)
        }),
      )
      for (const [i, { type, framework, problem, counts: own }] of measures.entries()) {
        if (type === 'none') continue
        for (const name of COUNTERS) counts[name] += own[name] ?? 0
        result.types[type] = (result.types[type] ?? 0) + 1
        if (framework !== undefined) result.frameworks.add(framework)
        if (++counts.keys <= EXAMPLES_MAX) result.examples.push(shownKey(database, keys[i]!))
        if (problem !== undefined && ++counts.uncopyable <= EXAMPLES_MAX)
          result.problems.push(`${shownKey(database, keys[i]!)} ${problem}`)
      }
      onProgress(counts.keys)
    }
  }
  return result
}

interface Measure {
  readonly type: string
  readonly framework: string | undefined
  readonly problem: string | undefined
  readonly counts: Partial<Counts>
}

async function measure(database: Database, key: Key, residentPrefixes: readonly string[]): Promise<Measure> {
  const { name, type } = key
  const { framework, form } = await classify(database, key)
  const counts = { bytes: name.length, redisGroups: 0, redisPendingEntries: 0, deletedPending: 0, expiringFields: 0 }
  let [rows, strings, largest, longestName] = [0, 0, 0, 0]
  await readPages(database, key, (parts) => {
    for (const part of parts) {
      if (part.kind === 'group') {
        counts.redisGroups++
        for (const { length } of [part.group, ...part.consumers]) longestName = Math.max(longestName, length)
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
        strings += row.length - 1
        rows++
      }
    }
  })
  const isInMemory =
    form === 'resident' || residentPrefixes.some((prefix) => name.toString('latin1').startsWith(prefix))
  const isObject = (type === 'list' || type === 'stream') && !isInMemory && name.length <= limits.nameBytesMax
  const isResident = !isObject && !(type === 'string' && largest > 1024)
  const isSmallHash = type === 'hash' && rows <= 128 && counts.bytes <= 4096
  const [ofKey, ofRow] = isSmallHash ? SMALL_HASH_HEAP : (heapByType[type] ?? [0, 0])
  const heap = KEY_HEAP + ofKey + ofRow * rows + counts.bytes + (type === 'stream' ? STREAM_STRING_HEAP * strings : 0)
  const usage = isObject
    ? { [type === 'list' ? 'queues' : 'partitions']: 1 }
    : { redisKeys: 1, redisBytes: counts.bytes, redisMemory: isResident ? heap : 0 }
  const problem =
    longestName > limits.nameBytesMax
      ? `has a group or a consumer whose name exceeds ${limits.nameBytesMax} bytes`
      : problemOf(key, largest, isResident)
  return { type, framework, problem, counts: { ...counts, ...usage } }
}

function problemOf({ name, type, deadline }: Key, largest: number, isResident: boolean): string | undefined {
  if (!(TYPES as readonly string[]).includes(type)) return `has the type ${type}, which belongs to a module`
  if (largest > ELEMENT_BYTES_MAX) return `has a value of more than ${ELEMENT_BYTES_MAX} bytes`
  if (name.length > 8192) return 'has a name of more than 8 KiB'
  if (!isResident && Number.isFinite(deadline) && deadline - performance.now() > limits.ttlMsMax)
    return 'has a TTL of more than ten years'
  return undefined
}
