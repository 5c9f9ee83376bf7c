/** Answers the query `redisKey`: one page of a key's content. A page of a resident key reads only its own elements. */
import type { QueryRequest } from '../../../../wire/frames/queries.ts'
import { newestTraces, TRACES_FIELD } from '../../../../wire/frameworks/bullmq.ts'
import { decodeBody, decodeMessage } from '../../../../wire/message/message.ts'
import type { RedisElement, RedisKey, RedisKeyContent } from '../../../../wire/model/management/redis-keys.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { idText } from '../../../../wire/redis/entry-id.ts'
import { jsonReplacer } from '../../../../wire/values/json-replacer.ts'
import { bytesOf, type Value } from '../../../redis-keyspace/values/value.ts'
import { pageSizeOf } from '../listings.ts'
import type { Parsed, QueryContext } from '../table/row.ts'
import { displayText } from './text.ts'

/** The most bytes of an element, and of a page of a string. */
const ELEMENT_BYTES_MAX = 64 * 1024
/** A page ends once its elements have this many bytes. */
const PAGE_BYTES = 256 * 1024

/** A string, or the fields of a hash, from disk. Like resident values, they are Latin-1. */
type Loaded = string | [name: string, value: string][]
type Element = readonly [label: string | undefined, value: string]

export async function readKey(
  query: Parsed<QueryRequest<'redisKey'>>,
  context: QueryContext,
): Promise<RedisKeyContent | null> {
  const { name, offset = 0 } = query
  const { keys } = context.machine.redis
  let key = keys.describe(name, context.wallNow())
  if (key === undefined) return null
  if (key.form === 'queue' || key.form === 'stream') return { ...key, elements: [] }
  const value = keys.residentValueOf(name) ?? (await loadValue(name, context))
  if (value === undefined) return null
  if (key.form === 'disk') key = { ...key, ...summaryOf(value as Loaded) }
  if (typeof value === 'string') return { ...key, ...pageOfString(value, offset) }
  const length = key.length!
  const [start, end] = [Math.min(offset, length), Math.min(offset + Math.max(1, pageSizeOf(query)), length)]
  const elements: RedisElement[] = []
  let bytes = 0
  for (const [label, content] of elementsOf(value, start, end)) {
    if (bytes >= PAGE_BYTES) break
    const [shownLabel, shown] = [label?.slice(0, ELEMENT_BYTES_MAX), content.slice(0, ELEMENT_BYTES_MAX)]
    bytes += (shownLabel?.length ?? 0) + shown.length
    const isCut = shown.length < content.length
    const traces = isCut && label === TRACES_FIELD ? newestTraces(displayText(content), ELEMENT_BYTES_MAX) : undefined
    elements.push({
      ...(shownLabel !== undefined && { label: displayText(shownLabel) }),
      value: traces ?? displayText(shown),
      ...((isCut || shownLabel !== label) && { isTruncated: true }),
    })
  }
  const next = start + elements.length
  return { ...key, elements, ...(next < length && { next }) }
}

function pageOfString(value: string, offset: number): Pick<RedisKeyContent, 'elements' | 'next'> {
  let next = offset + ELEMENT_BYTES_MAX
  // Do not end a page within a character of UTF-8, which has up to three continuation bytes.
  for (let i = 0; i < 3 && (value.charCodeAt(next) & 0xc0) === 0x80; i++) next--
  return { elements: [{ value: displayText(value.slice(offset, next)) }], ...(next < value.length && { next }) }
}

function elementsOf(value: Exclude<Value | Loaded, string>, start: number, end: number): Element[] {
  if (Array.isArray(value)) return value.slice(start, end)
  switch (value.type) {
    case 'hash':
      return value.slice(start, end)
    case 'list':
      return value.slice(start, end).map((element, i) => [String(start + i), element])
    case 'set':
      return value.slice(start, end).map((member) => [undefined, member])
    case 'zset':
      return value.slice(start, end).map(({ score, name }) => [String(score), name])
    case 'stream':
      return value.slice(start, end).map(({ id, fields }) => [idText(id), entryText(fields)])
  }
}

function entryText(fields: readonly string[]): string {
  let text = ''
  for (let i = 0; i < fields.length && text.length <= ELEMENT_BYTES_MAX; i += 2)
    text += `${i === 0 ? '' : '\n'}${fields[i]}: ${fields[i + 1]}`
  return text
}

/** Reads a value from disk. As for Redis clients, an object with properties is a hash, and anything else a string. */
export async function loadValue(name: string, { streams }: QueryContext): Promise<Loaded | undefined> {
  const stored = await streams.storedValue(VALUE_STORE, name)
  if (stored === null) return undefined
  const body = bodyOf(stored.message)
  const isObject = typeof body === 'object' && body !== null && Object.getPrototypeOf(body) === Object.prototype
  const fields = isObject ? Object.entries(body) : []
  return fields.length === 0 ? latin1Of(body) : fields.map(([field, value]) => [latin1Of(field), latin1Of(value)])
}

export function summaryOf(value: Loaded): Pick<RedisKey, 'type' | 'length' | 'bytes'> {
  if (typeof value === 'string') return { type: 'string', bytes: bytesOf(value) }
  const bytes = value.reduce((sum, [field, content]) => sum + field.length + content.length, 0)
  return { type: 'hash', length: value.length, bytes }
}

/** The cluster does not check bodies, so one that cannot be decoded is shown as its bytes. */
function bodyOf(message: Uint8Array): unknown {
  try {
    return decodeBody(decodeMessage(message).body)
  } catch {
    return message
  }
}

function latin1Of(value: unknown): string {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1')
  return Buffer.from(typeof value === 'string' ? value : (JSON.stringify(value, jsonReplacer) ?? '')).toString('latin1')
}
