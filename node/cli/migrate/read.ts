/**
 * Reads keys of any type and size in pages, for the check, the copy and the verification. The first pages of many keys
 * share one pipeline, and most keys have no more. Only plain reads are used, since in meshmq a script would convert a
 * queue into a resident list.
 */
import { allOf, type Connection, Refusal } from './connection.ts'
import { Pager } from './pager.ts'
import type { Bytes } from './resp.ts'
import type { Database } from './server.ts'

/** The largest string that meshmq stores. An element of this size still fits into one request. */
export const ELEMENT_BYTES_MAX = 16 * 1024 * 1024 - 16 * 1024
const FIRST_PAGE_ELEMENTS = 100
const PAGE_ELEMENTS_MAX = 1_000

export const TYPES = ['string', 'list', 'set', 'zset', 'hash', 'stream'] as const
type KeyType = (typeof TYPES)[number]

export interface PendingEntry {
  readonly id: Bytes
  readonly consumer: Bytes
  readonly idleMs: number
  readonly deliveries: number
}

/** A piece of a key's content. A stream's parts come in the order in which they can be written. */
export type Part =
  /** A row is an element, a member with its score, a field with its value, or an entry's id with its fields. */
  | {
      readonly kind: 'rows'
      readonly rows: readonly Bytes[][]
      /** For a hash, when each row expires. */
      readonly deadlines?: readonly number[]
    }
  /** `isDeleted` means that no entry has this id. Redis 6 does not know `added`, the number of entries ever added. */
  | {
      readonly kind: 'lastId'
      readonly id: string
      readonly isDeleted: boolean
      readonly added: number | undefined
      readonly maxDeletedId: string
    }
  | {
      readonly kind: 'group'
      readonly group: Bytes
      readonly lastId: string
      readonly entriesRead: number | undefined
      readonly consumers: readonly Bytes[]
    }
  /** `deleted` counts the pending entries that are left out, because the stream no longer has their messages. */
  | {
      readonly kind: 'pending'
      readonly group: Bytes
      readonly entries: readonly PendingEntry[]
      readonly deleted: number
    }

interface Page {
  readonly parts: readonly Part[]
  readonly next?: Read | undefined
}

/** Reads a page with about `count` elements. It may be repeated with another count. */
type Read = (count: number) => Promise<Page>

export interface Key {
  readonly name: Bytes
  /** `none` if the key is gone. Modules have types that are not in `TYPES`, whose content is not read. */
  readonly type: KeyType | 'none' | (string & {})
  /** When the key expires, by `performance.now()`, so that the servers' clocks do not matter. May be infinite. */
  readonly deadline: number
  readonly hasGroups: boolean
  readonly firstPage: Page
}

interface Source {
  readonly connection: Connection
  readonly name: Bytes
  readonly readsFieldTtls: boolean
}

/**
 * Calls `visit` for each key: concurrently for keys that have one page, and in turn for the others. So the memory in
 * use is that of one batch and one page.
 */
export async function readKeys(
  database: Database,
  names: readonly Bytes[],
  visit: (key: Key, index: number) => Promise<void>,
): Promise<void> {
  const { connection, pager, server, mayHaveFieldTtls: readsFieldTtls } = database
  for (let first = 0; first < names.length;) {
    const keys = await pager.next((count) => {
      const elements = Math.min(count, FIRST_PAGE_ELEMENTS)
      const batch = names.slice(first, first + count)
      return allOf(batch.map((name) => readKey({ connection, name, readsFieldTtls }, elements, server.isMeshmq)))
    })
    await allOf(keys.flatMap((key, i) => (key.firstPage.next === undefined ? visit(key, first + i) : [])))
    for (const [i, key] of keys.entries()) if (key.firstPage.next !== undefined) await visit(key, first + i)
    first += keys.length
  }
}

/** Calls `visit` with the parts of each page. `isReversed` reads a list from right to left. */
export async function readPages(
  { connection }: Database,
  { name, firstPage }: Key,
  visit: (parts: readonly Part[]) => unknown,
  isReversed = false,
): Promise<void> {
  let page = firstPage
  if (isReversed && page.next !== undefined) page = { parts: [], next: list({ connection, name }, 0, true) }
  else if (isReversed) page = { parts: [{ kind: 'rows', rows: rowsOf(page).toReversed() }] }
  for (const pager = new Pager(connection, PAGE_ELEMENTS_MAX); ;) {
    await visit(page.parts)
    const { next } = page
    if (next === undefined) return
    page = await pager.next((count) => next(count).catch(endIfChanged))
  }
}

export function rowsOf({ parts: [part] }: Page): readonly Bytes[][] {
  return part?.kind === 'rows' ? part.rows : []
}

export function deadlineOf(ttlMs: number): number {
  return ttlMs === -1 ? Number.POSITIVE_INFINITY : performance.now() + Math.max(0, ttlMs)
}

async function readKey(source: Source, count: number, isMeshmq: boolean): Promise<Key> {
  const { connection, name } = source
  const [typeReply, ttlMs] = await allOf([connection.call('TYPE', name), connection.call('PTTL', name)])
  const [type, deadline] = [String(typeReply), deadlineOf(ttlMs as number)]
  let hasGroups = false
  const read = async (): Promise<Page> => {
    switch (type) {
      case 'string':
        return string(source, isMeshmq)
      case 'list':
        return list(source, 0, false)(count)
      case 'set':
      case 'hash':
        return scanned(source, type, '0')(count)
      case 'zset':
        return sortedSet(source, 0)(count)
      case 'stream': {
        const info = fieldsOf(await connection.call('XINFO', 'STREAM', name))
        hasGroups = (info.groups as number) > 0
        return entries(source, info, undefined)(count)
      }
      default:
        return { parts: [] }
    }
  }
  const firstPage = await read().catch(endIfChanged)
  return { name, type: firstPage === GONE ? 'none' : type, deadline, hasGroups, firstPage }
}

const GONE: Page = { parts: [] }

/** A key may expire or be replaced between two reads. The verification reports that if it matters. */
function endIfChanged(error: unknown): Page {
  if (error instanceof Refusal && /^(WRONGTYPE|NOGROUP|ERR no such key)/.test(error.reply)) return GONE
  throw error
}

/** Redis's strings may be huge, so only enough is read to notice that. meshmq's GETRANGE would load a string into memory. */
async function string({ connection, name }: Source, isMeshmq: boolean): Promise<Page> {
  const value = await (isMeshmq
    ? connection.call<Bytes | null>('GET', name)
    : connection.call<Bytes>('GETRANGE', name, 0, ELEMENT_BYTES_MAX))
  const isGone = value === null || (value.length === 0 && (await connection.call('EXISTS', name)) === 0)
  return isGone ? GONE : { parts: [{ kind: 'rows', rows: [[value]] }] }
}

function list(source: Omit<Source, 'readsFieldTtls'>, from: number, isReversed: boolean): Read {
  return async (count) => {
    const range = isReversed ? [-from - count, -from - 1] : [from, from + count - 1]
    const elements = await source.connection.call<Bytes[]>('LRANGE', source.name, ...range)
    if (isReversed) elements.reverse()
    const next = elements.length < count ? undefined : list(source, from + count, isReversed)
    return { parts: [{ kind: 'rows', rows: chunks(elements, 1) }], next }
  }
}

function sortedSet(source: Source, from: number): Read {
  return async (count) => {
    const reply = await source.connection.call<Bytes[]>('ZRANGE', source.name, from, from + count - 1, 'WITHSCORES')
    const rows = chunks(reply, 2)
    return { parts: [{ kind: 'rows', rows }], next: rows.length < count ? undefined : sortedSet(source, from + count) }
  }
}

function scanned(source: Source, type: 'set' | 'hash', cursor: string): Read {
  const { connection, name, readsFieldTtls } = source
  return async (count) => {
    const command = type === 'set' ? 'SSCAN' : 'HSCAN'
    const [after, reply] = await connection.call<[Bytes, Bytes[]]>(command, name, cursor, 'COUNT', count)
    const rows = chunks(reply, type === 'set' ? 1 : 2)
    const next = after === '0' ? undefined : scanned(source, type, after)
    if (type === 'set' || !readsFieldTtls || rows.length === 0) return { parts: [{ kind: 'rows', rows }], next }
    const ttls = await connection.call<number[]>('HPTTL', name, 'FIELDS', rows.length, ...rows.map((row) => row[0]!))
    return { parts: [{ kind: 'rows', rows, deadlines: ttls.map(deadlineOf) }], next }
  }
}

const ID_MAX = '18446744073709551615-18446744073709551615'

function entries(source: Source, info: Fields, after: string | undefined): Read {
  const { connection, name } = source
  const [lastId, hasGroups] = [String(info['last-generated-id']), (info.groups as number) > 0]
  return async (count) => {
    const start = after === undefined ? '-' : `(${after}`
    const reply = await connection.call<[Bytes, Bytes[]][]>('XRANGE', name, start, lastId, 'COUNT', count)
    const part: Part = { kind: 'rows', rows: reply.map(([id, fields]) => [id].concat(fields)) }
    const last = reply.length === 0 ? after : reply.at(-1)![0]
    if (reply.length === count && last !== lastId) return { parts: [part], next: entries(source, info, last) }
    const [added, maxDeletedId] = [info['entries-added'] as number | undefined, String(info['max-deleted-entry-id'])]
    const parts: Part[] = [part, { kind: 'lastId', id: lastId, isDeleted: last !== lastId, added, maxDeletedId }]
    const groups = hasGroups ? await connection.call<unknown[]>('XINFO', 'GROUPS', name) : []
    return { parts, next: group(source, groups.map(fieldsOf), 0) }
  }
}

function group(source: Source, groups: readonly Fields[], index: number): Read | undefined {
  const fields = groups[index]
  if (fields === undefined) return undefined
  const [name, lastId] = [fields.name as Bytes, String(fields['last-delivered-id'])]
  return async () => {
    const reply = await source.connection.call<unknown[]>('XINFO', 'CONSUMERS', source.name, name)
    const consumers = reply.map((each) => fieldsOf(each).name as Bytes)
    const next = pending(source, name, '-', group(source, groups, index + 1))
    const entriesRead = (fields['entries-read'] ?? undefined) as number | undefined
    return { parts: [{ kind: 'group', group: name, lastId, entriesRead, consumers }], next }
  }
}

function pending(source: Source, group: Bytes, start: string, afterwards: Read | undefined): Read {
  const { connection, name } = source
  return async (count) => {
    const rows = await connection.call<[Bytes, Bytes, number, number][]>('XPENDING', name, group, start, '+', count)
    const messages = await allOf(rows.map(([id]) => connection.call<unknown[]>('XRANGE', name, id, id)))
    const entries = rows
      .filter((_, i) => messages[i]!.length > 0)
      .map(([id, consumer, idleMs, deliveries]) => ({ id, consumer, idleMs, deliveries }))
    const last = String(rows.at(-1)?.[0])
    const next = rows.length < count || last === ID_MAX ? afterwards : pending(source, group, `(${last}`, afterwards)
    return { parts: [{ kind: 'pending', group, entries, deleted: rows.length - entries.length }], next }
  }
}

type Fields = Readonly<Record<string, unknown>>

function fieldsOf(reply: unknown): Fields {
  return Object.fromEntries(chunks(reply as unknown[], 2))
}

function chunks<Item>(items: readonly Item[], size: number): Item[][] {
  const result: Item[][] = []
  for (let first = 0; first < items.length; first += size) result.push(items.slice(first, first + size))
  return result
}

export function bytesOf(row: readonly Bytes[]): number {
  return row.reduce((sum, { length }) => sum + length, 0)
}
