/** Converts the replies of commands to Lua values, and a script's result to a reply, by the rules of Redis. */
import { Buffer } from 'node:buffer'
import { bytesOfLatin1, latin1Of } from '../base/bytes.ts'
import { Aggregate, ErrorReply, Latin1Reply, NO_ARRAY, Numeral, type Reply, Status, Verbatim } from '../base/replies.ts'
import { Type } from './api.ts'
import { Cost, checkNesting, REPLY_NESTING_MAX } from './limits.ts'
import { formatShortest, parseDouble, toInt64 } from './numbers.ts'
import type { Stack } from './stack.ts'

const PRINTABLE = /^[ -~]*$/

/** Reads the string on top of the Lua stack as the text of an error or status reply: a single line of Unicode. */
export function readLine(lua: Stack): string {
  const text = lua.string(-1)
  if (PRINTABLE.test(text)) return text
  lua.charge(Cost.number + 8 * text.length)
  return bytesOfLatin1(text.split('\0', 1)[0]!.replace(/[\r\n]/g, ' ')).toString()
}

function bytesOfLine(text: string): string {
  return PRINTABLE.test(text) ? text : latin1Of(Buffer.from(text))
}

export function pushReply(lua: Stack, reply: Reply, isResp3: boolean): void {
  if (typeof reply === 'string' || typeof reply === 'number') lua.push(reply)
  else if (reply === null || reply === NO_ARRAY) lua.push(isResp3 ? undefined : false)
  else if (typeof reply === 'bigint') lua.push(Number(reply))
  else if (typeof reply === 'boolean') lua.push(isResp3 ? reply : Number(reply))
  else if (reply instanceof Status) lua.pushRecord('ok', bytesOfLine(reply.text))
  else pushComposite(lua, reply, isResp3)
}

function pushComposite(lua: Stack, reply: Reply, isResp3: boolean): void {
  lua.reserve(8)
  if (Array.isArray(reply)) {
    lua.pushTable(reply.length)
    setItems(lua, reply, isResp3)
  } else if (reply instanceof Aggregate) pushAggregate(lua, reply, isResp3)
  else if (reply instanceof Numeral) {
    if (!isResp3) lua.push(reply.text)
    else if (reply.kind === 'big') lua.pushRecord('big_number', reply.text)
    else lua.pushRecord('double', parseDouble(reply.text))
  } else if (reply instanceof Latin1Reply) pushReply(lua, reply.reply, isResp3)
  else if (reply instanceof Uint8Array) lua.push(latin1Of(reply))
  else if (reply instanceof ErrorReply) lua.pushRecord('err', bytesOfLine(reply.text))
  else pushVerbatim(lua, reply as unknown as Verbatim, isResp3)
}

export function setItems(lua: Stack, items: readonly Reply[], isResp3: boolean): void {
  for (let i = 0; i < items.length; i++) {
    pushReply(lua, items[i]!, isResp3)
    lua.setItem(i + 1)
  }
}

function pushVerbatim(lua: Stack, { text }: Verbatim, isResp3: boolean): void {
  if (!isResp3) return void lua.push(text)
  lua.pushTable()
  lua.push('verbatim_string')
  lua.pushRecord('string', text)
  lua.setField('format', 'txt')
  lua.setPair()
}

function pushAggregate(lua: Stack, { kind, items }: Aggregate, isResp3: boolean): void {
  if (!isResp3 || kind === 'push' || kind === 'sequence') {
    const list =
      kind === 'rows' ? items.flatMap<Reply>((item, i) => (i % 2 === 0 ? [[item, items[i + 1]!]] : [])) : items
    return pushReply(lua, list, isResp3)
  }
  lua.pushTable()
  lua.push(kind === 'set' ? 'set' : 'map')
  lua.pushTable()
  for (let i = 0; i < items.length;) {
    pushReply(lua, items[i++]!, true)
    pushReply(lua, kind === 'set' ? true : items[i++]!, true)
    lua.setPair()
  }
  lua.setPair()
}

/** Pops a Lua value and converts it to a reply. `isResp3` comes from the script's `redis.setresp`, not the client. */
export function popReply(lua: Stack, isResp3: boolean, depth = 0): Reply {
  lua.charge(Cost.value)
  const type = lua.type(-1)
  let reply: Reply = null
  if (type === Type.string) reply = lua.string(-1)
  else if (type === Type.table) reply = readTable(lua, isResp3, depth + 1)
  else if (type === Type.boolean) reply = isResp3 ? lua.boolean(-1) : lua.boolean(-1) ? 1 : null
  else if (type === Type.number) {
    // Adding 0 turns -0 into 0.
    const value = Math.trunc(lua.number(-1)) + 0
    reply = Number.isSafeInteger(value) ? value : toInt64(value)
  }
  lua.pop()
  return reply
}

type ReadField = (lua: Stack, isResp3: boolean, depth: number) => Reply | undefined

/**
 * A Lua table normally becomes an array reply. If it has one of these fields, it becomes another kind of reply. The
 * first matching field wins.
 */
const specialFields: readonly (readonly [name: string, type: number, read: ReadField])[] = [
  ['err', Type.string, (lua) => new ErrorReply(readLine(lua))],
  ['ok', Type.string, (lua) => new Status(readLine(lua))],
  ['double', Type.number, readDouble],
  ['big_number', Type.string, (lua) => new Numeral('big', bytesOfLine(readLine(lua)))],
  ['verbatim_string', Type.table, readVerbatim],
  ['map', Type.table, (lua, isResp3, depth) => readAggregate(lua, 'map', isResp3, depth)],
  ['set', Type.table, (lua, isResp3, depth) => readAggregate(lua, 'set', isResp3, depth)],
]

function readTable(lua: Stack, isResp3: boolean, depth: number): Reply {
  checkNesting(depth, REPLY_NESTING_MAX)
  lua.reserve(8)
  for (const [name, type, read] of lua.isPlainArray ? [] : specialFields) {
    const reply = lua.pushField(name) === type ? read(lua, isResp3, depth) : undefined
    lua.pop()
    if (reply !== undefined) return reply
  }
  const items: Reply[] = []
  while (lua.pushItem(items.length + 1) !== Type.nil) items.push(popReply(lua, isResp3, depth))
  lua.pop()
  return items
}

function readDouble(lua: Stack): Reply {
  lua.charge(Cost.number)
  const value = lua.number(-1)
  return new Numeral('double', Number.isNaN(value) ? 'nan' : Object.is(value, -0) ? '-0' : formatShortest(value))
}

function readVerbatim(lua: Stack): Reply | undefined {
  const hasFormat = lua.pushField('format') === Type.string
  lua.pop()
  const reply = lua.pushField('string') === Type.string && hasFormat ? new Verbatim(lua.string(-1)) : undefined
  lua.pop()
  return reply
}

function readAggregate(lua: Stack, kind: 'map' | 'set', isResp3: boolean, depth: number): Reply {
  const items: Reply[] = []
  for (lua.push(undefined); lua.next();) {
    lua.pushCopy(-2)
    items.push(popReply(lua, isResp3, depth))
    if (kind === 'map') items.push(popReply(lua, isResp3, depth))
    else lua.pop()
  }
  return new Aggregate(kind, items)
}
