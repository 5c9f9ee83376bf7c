/**
 * Answers the query `redisKeys`. A page seeks to its first name in the sorted index, so its cost does not depend on the
 * number of values. Like `SCAN`, it visits the names of all queues and streams.
 */
import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import type { RedisKey, RedisKeyPage } from '../../../../wire/model/management/redis-keys.ts'
import { encodeName } from '../../../../wire/model/name-escape.ts'
import { hasKind } from '../../../../wire/model/permissions/patterns.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import type { Machine } from '../../../machine/index.ts'
import { DATABASES, databaseOf, withoutDatabase } from '../../../redis-keyspace/base/names.ts'
import { pageSizeOf } from '../listings.ts'
import type { QueryContext } from '../table/row.ts'
import { TopK } from '../top-k.ts'
import { loadValue, summaryOf } from './key-content.ts'

/** A page gives up after this many names that the user may not read, or whose keys have expired. */
const SKIPPED_MAX = 10_000
const NAMES_PER_SEEK = 64
/** A list reads the values on disk up to this size, to tell their types. */
const TYPED_BYTES_MAX = 64 * 1024

type Query = QueryRequest<'redisKeys'>

export async function listKeys(query: Query, context: QueryContext): Promise<RedisKeyPage> {
  const page = await runInTimeSlices(context.clock, findKeys(query, context))
  const keys: RedisKey[] = []
  for (const key of page.keys) {
    const isSmall = key.form === 'disk' && key.bytes! <= TYPED_BYTES_MAX
    // One unreadable value must not hide the other keys. Its own page reports the error.
    const value = isSmall ? await loadValue(key.name, context).catch(() => undefined) : undefined
    keys.push(value === undefined ? key : { ...key, ...summaryOf(value) })
  }
  return { ...page, keys }
}

function* findKeys(query: Query, context: QueryContext): Generator<undefined, RedisKeyPage> {
  const { machine, session, wallNow } = context
  const { search = '', after = '' } = query
  const max = Math.max(1, pageSizeOf(query))
  const prefixes = searchedPrefixes(search)
  const describe = (name: string) =>
    session.may('read', name) ? machine.redis.keys.describe(name, wallNow()) : undefined
  // One key more than the page holds shows whether there is another page.
  const found = new TopK<RedisKey>(0, max + 1, (a, b) => compare(a.name, b.name) < 0)
  let skipped = 0
  /** The name at which the search gave up. It is never sent, since the user may not know it. */
  let end: string | undefined
  values: for (const prefix of readablePrefixes(prefixes, context)) {
    const order = databaseOf(prefix) - databaseOf(after)
    if (order < 0) continue
    for (const name of valueNames(machine, prefix, order === 0 ? after : '')) {
      const key = describe(name)
      if (key?.form === 'resident' || key?.form === 'disk') found.offer(key)
      else if (++skipped === SKIPPED_MAX) end = name
      if (found.total > max || end !== undefined) break values
      yield
    }
  }
  for (const name of machine.redis.keys.objectNames()) {
    const isInPage = compare(name, after) > 0 && (end === undefined || compare(name, end) < 0)
    const key = isInPage && prefixes.some((prefix) => begins(name, prefix)) ? describe(name) : undefined
    if (key?.form === 'queue' || key?.form === 'stream') found.offer(key)
    yield
  }
  const keys = found.take().slice(0, max)
  if (found.total <= max && end === undefined) return { keys }
  return keys.length > 0 ? { keys, next: keys.at(-1)!.name } : { keys, isIncomplete: true }
}

/** Seeks again for each batch, since the index may change while the caller yields. */
function* valueNames(machine: Machine, prefix: string, after: string): Iterable<string> {
  for (let last: string | undefined = after; last !== undefined;) {
    const names: string[] = machine.redis.keys.valueNames(prefix, last, NAMES_PER_SEEK)
    yield* names
    last = names[NAMES_PER_SEEK - 1]
  }
}

/**
 * A search applies to all databases, unless it begins with one. It is the beginning of a name in the cluster, or of a key
 * as Redis clients write it. The escape of a key's last dot or percent sign depends on what follows, so each case is tried.
 */
function searchedPrefixes(search: string): string[] {
  const [only, text] = [databaseOf(search), withoutDatabase(search)]
  const asName = text.replace(/[\s\p{Cc}*#]/gu, (character) => encodeName(character))
  const databases = only > 0 ? [only] : Array.from({ length: DATABASES }, (_, database) => database)
  const prefixes = databases.flatMap((database) => {
    const asKeys = ['', 'x', '00'].map((rest) => {
      const name = encodeName(text + rest, Math.sign(database))
      return name.slice(0, name.length - rest.length)
    })
    return [asName, ...asKeys].map((prefix) => (database === 0 ? prefix : `db${database}.${prefix}`))
  })
  return [...new Set(prefixes)]
}

/**
 * Narrows the prefixes to the literal beginnings of the user's patterns, so that the search seeks past the keys of other
 * teams. The result is sorted, and no two of its prefixes overlap. Each name is still checked.
 */
function readablePrefixes(prefixes: readonly string[], { machine, session }: QueryContext): string[] {
  const rights = session.user.kind === 'user' ? machine.users.permissionsOf(session.principal)?.rights : undefined
  const patterns = rights === undefined ? ['#'] : [...(rights.queues ?? []), ...(rights.read ?? [])]
  const starts = patterns.filter((pattern) => !hasKind(pattern)).map((pattern) => pattern.replace(/\.?#.*|\*.*/s, ''))
  const narrowed = prefixes.flatMap((prefix) =>
    starts.flatMap((start) => (prefix.startsWith(start) ? prefix : begins(start, prefix) ? start : [])),
  )
  const distinct: string[] = []
  for (const prefix of narrowed.sort(compare))
    if (distinct.length === 0 || !begins(prefix, distinct.at(-1)!)) distinct.push(prefix)
  return distinct
}

function begins(name: string, prefix: string): boolean {
  return name.startsWith(prefix) && databaseOf(name) === databaseOf(prefix)
}

function compare(a: string, b: string): number {
  return databaseOf(a) - databaseOf(b) || (a < b ? -1 : Number(a !== b))
}
