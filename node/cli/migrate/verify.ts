/** Compares the selected keys of both sides: their types, lengths, TTLs and digests. */
import { allOf, Refusal, retrying } from './connection.ts'
import { forEachPage } from './lanes.ts'
import { deadlineOf, type Key, type Part, readKeys, readPages } from './read.ts'
import type { Argument, Bytes } from './resp.ts'
import { type Database, type Migration, type Pair, type Server, shownKey } from './server.ts'

/** TTLs may differ by this much, since reading and writing them takes time. */
const TTL_TOLERANCE_MS = 10_000
const EXAMPLES_MAX = 20
const FIELD_TTLS_DIFFER = 'its fields with a TTL differ'
const DIGEST_MODULUS = 2 ** 48

export interface Verification {
  keys: number
  differences: number
  /** The keys that the source hides from its user, and that the pattern may select. Absent if there are none. */
  hiddenKeys?: number
  /** The same for the destination. */
  hiddenDestinationKeys?: number
  /** The first differences. */
  readonly examples: { readonly key: string; readonly difference: string }[]
}

/**
 * When a key or field expires. meshmq's TTLs do not run during a long script, which so postpones its deadlines.
 * `earliest` is the deadline if that has been so for the whole migration.
 */
interface Expiry {
  readonly deadline: number
  readonly earliest: number
  /** From this time on, the other side may lack it. What is alive at the source must be at the destination. */
  readonly due: number
}

type ExpiryOf = (side: Database, deadline: number) => Expiry

interface Summary extends Expiry, Pick<Key, 'type'> {
  length: number
  /** The sum of the digests of all elements, since two servers scan a set or a hash in different orders. */
  digest: number
  /** Fields with a TTL count for neither the length nor the digest, since they may expire between the two reads. */
  expiringFields: number
}

export async function verify(
  { source, pairs, match }: Migration,
  startedMs: number,
  onProgress: (keys: number) => void,
): Promise<Verification> {
  const expiryOf: ExpiryOf = ({ server }, deadline) => {
    const earliest = deadline - (server.isMeshmq ? Math.max(0, Date.now() - startedMs) : 0)
    return { deadline, earliest, due: server === source ? deadline : earliest }
  }
  const result: Verification = { keys: 0, differences: 0, examples: [] }
  const compareAll = async (pair: Pair, keys: readonly Bytes[]) => {
    for (const [i, difference] of (await retrying(() => compare(pair, keys, expiryOf))).entries()) {
      if (difference !== undefined && ++result.differences <= EXAMPLES_MAX)
        result.examples.push({ key: shownKey(pair.from, keys[i]!), difference })
    }
  }
  for (const pair of pairs) {
    await forEachPage(pair, pair.from.scan(match), compareAll, ({ keys }) => {
      result.keys += keys.length
      onProgress(result.keys)
    })
    const compareMissing = async (own: Pair, keys: readonly Bytes[]) =>
      compareAll(own, await retrying(() => missing(own.from, keys)))
    await forEachPage(pair, pair.to.scan(match), compareMissing, () => {})
  }
  return result
}

async function missing({ connection }: Database, keys: readonly Bytes[]): Promise<Bytes[]> {
  if (keys.length === 0 || (await connection.call('EXISTS', ...keys)) === keys.length) return []
  const counts = await allOf(keys.map((key) => connection.call('EXISTS', key)))
  return keys.filter((_, i) => counts[i] === 0)
}

/** Returns the difference of each key, or undefined for a key that is equal. */
async function compare(
  { from, to }: Pair,
  keys: readonly Bytes[],
  expiryOf: ExpiryOf,
): Promise<(string | undefined)[]> {
  const [sources, copies] = (await allOf([summarize(from, keys, expiryOf), summarize(to, keys, expiryOf)])) as [
    Summary[],
    Summary[],
  ]
  const differences = keys.map((_, i) => differenceOf(sources[i]!, copies[i]!))
  for (const [side, other, summaries] of [
    [from, to, sources],
    [to, from, copies],
  ] as const) {
    const indexes = [...keys.keys()].filter((i) => summaries[i]!.expiringFields > 0 && differences[i] === undefined)
    const names = indexes.map((i) => keys[i]!)
    await readKeys(side, names, async (key, i) => {
      if (!(await hasExpiringFieldsOf(side, key, other, expiryOf))) differences[indexes[i]!] = FIELD_TTLS_DIFFER
    })
  }
  return differences
}

async function summarize(database: Database, keys: readonly Bytes[], expiryOf: ExpiryOf): Promise<Summary[]> {
  const summaries: Summary[] = []
  const visit = (key: Key, index: number) => {
    const summary = {
      type: key.type,
      ...expiryOf(database, key.deadline),
      length: 0,
      digest: 0,
      expiringFields: 0,
    }
    summaries[index] = summary
    return readPages(database, key, (parts) => {
      for (const part of parts) addPart(summary, part)
    })
  }
  await readKeys(database, keys, visit)
  return summaries
}

function addPart(summary: Summary, part: Part): void {
  const add = (...values: Argument[]) => {
    summary.digest = (summary.digest + digestOf(values)) % DIGEST_MODULUS
  }
  if (part.kind === 'lastId') add(part.kind, part.id)
  else if (part.kind === 'group') {
    add(part.kind, part.group, part.lastId)
    for (const consumer of part.consumers) add('consumer', part.group, consumer)
  } else if (part.kind === 'pending') {
    for (const { id, consumer, deliveries } of part.entries) add(part.kind, part.group, id, consumer, deliveries)
  } else {
    for (const [i, row] of part.rows.entries()) {
      if (Number.isFinite(part.deadlines?.[i])) {
        summary.expiringFields++
        continue
      }
      if (summary.type === 'list') add(summary.length, row[0]!)
      // Servers print the same score with different digits.
      else if (summary.type === 'zset') add(row[0]!, Number(row[1]!.replace('inf', 'Infinity')))
      else add(...row)
      summary.length++
    }
  }
}

/** A hash of 48 bits, with MurmurHash3's constants. A call of `node:crypto` for each row was a tenth of a migration's time. */
function digestOf(values: readonly Argument[]): number {
  let [low, high] = [0x9e3779b9, 0x7f4a7c15]
  for (const value of values) {
    const bytes = String(value)
    // The length comes first, and separates the values.
    for (let i = -1; i < bytes.length; i++) {
      const next = i < 0 ? bytes.length : bytes.charCodeAt(i)
      low = Math.imul(low ^ next, 0x85ebca6b)
      low ^= low >>> 15
      high = Math.imul(high ^ low, 0xc2b2ae35)
      high ^= high >>> 13
    }
  }
  return (high >>> 0) * 2 ** 16 + (low >>> 16)
}

function differenceOf(source: Summary, copy: Summary): string | undefined {
  // A missing key has a deadline in the past. So this also accepts a key that has expired on only one side.
  if (isDue(source) && isDue(copy)) return undefined
  if (source.type === 'none' || copy.type === 'none') {
    const present = source.type === 'none' ? copy : source
    // A hash is gone when its last field has expired.
    if (present.expiringFields > 0 && present.length === 0) return undefined
    return `it is missing at the ${present === source ? 'destination' : 'source'}`
  }
  const both = (what: string, of: (summary: Summary) => unknown) =>
    `its ${what} is ${of(source)} at the source, and ${of(copy)} at the destination`
  if (source.type !== copy.type) return both('type', ({ type }) => type)
  const sizeOf = ({ length, expiringFields }: Summary) => length + expiringFields
  if (source.length !== copy.length) return sizeOf(source) === sizeOf(copy) ? FIELD_TTLS_DIFFER : both('length', sizeOf)
  if (source.digest !== copy.digest)
    return source.type === 'stream' ? 'its entries or groups differ' : 'its content differs'
  return isSameExpiry(source, copy) ? undefined : both('TTL', shownTtl)
}

function shownTtl({ deadline }: Summary): string {
  return Number.isFinite(deadline) ? `${Math.round((deadline - performance.now()) / 1000)} s` : 'unset'
}

function isDue({ due }: Expiry): boolean {
  return due <= performance.now() + TTL_TOLERANCE_MS
}

function isSameExpiry(a: Expiry, b: Expiry): boolean {
  return a.earliest <= b.deadline + TTL_TOLERANCE_MS && b.earliest <= a.deadline + TTL_TOLERANCE_MS
}

/** Whether `other` has each field of the hash that has a TTL, with the same value and TTL. */
async function hasExpiringFieldsOf(side: Database, key: Key, other: Database, expiryOf: ExpiryOf): Promise<boolean> {
  let isEqual = true
  await readPages(side, key, async ([part]) => {
    if (part?.kind !== 'rows' || isDue(expiryOf(side, key.deadline))) return
    const wanted = (part.deadlines ?? []).flatMap((deadline, i) =>
      Number.isFinite(deadline) && !isDue(expiryOf(side, deadline))
        ? { deadline, field: part.rows[i]![0]!, value: part.rows[i]![1]! }
        : [],
    )
    if (wanted.length === 0) return
    const fields = wanted.map(({ field }) => field)
    const values = await other.connection.call<(Bytes | null)[]>('HMGET', key.name, ...fields)
    const ttls = other.mayHaveFieldTtls
      ? await other.connection.call<number[]>('HPTTL', key.name, 'FIELDS', fields.length, ...fields)
      : []
    isEqual &&= wanted.every(
      ({ deadline, value }, i) =>
        values[i] === value && isSameExpiry(expiryOf(side, deadline), expiryOf(other, deadlineOf(ttls[i] ?? -1))),
    )
  })
  return isEqual
}

/** Returns how often each write command was called at the source since it had the counts `before`. */
export async function writesSince(
  source: Server,
  before: Readonly<Record<string, number>>,
): Promise<Record<string, number>> {
  await retrying(() => source.refresh())
  const grown = Object.entries(source.calls).filter(([name, calls]) => calls > (before[name] ?? 0))
  const writes: Record<string, number> = {}
  for (const [name, calls] of grown) {
    const [description] = await source.main
      .call<([Bytes, number, Bytes[]] | null)[]>('COMMAND', 'INFO', name)
      .catch((error) => (error instanceof Refusal ? [] : Promise.reject(error)))
    // These commands have no flag, since their script or subcommand decides whether they write.
    if (/^(eval|evalsha|fcall|xgroup)$/.test(name) || description?.[2].includes('write'))
      writes[name.replace('|', ' ')] = calls - (before[name] ?? 0)
  }
  return writes
}
