/** `cjson.encode`. Bytes above 127 pass unchanged, and an empty table is an object. */
import { TYPE_NAMES, Type } from '../api.ts'
import { Cost, checkNesting } from '../limits.ts'
import { formatGeneral } from '../numbers.ts'
import type { JsonSettings } from '../run.ts'
import { LuaError, type Stack } from '../stack.ts'

const SPECIAL = /[^ -~\x80-\xff]|["/\\]/g
const escapes = Array.from({ length: 128 }, (_, code) => JSON.stringify(String.fromCharCode(code)).slice(1, -1))
escapes[0x2f] = '\\/'
escapes[0x7f] = '\\u007f'

/** Returns the JSON of the value on top of the Lua stack, without popping it. `depth` is its nesting level. */
export function encodeJson(lua: Stack, settings: JsonSettings, depth: number): string {
  lua.charge(Cost.value)
  if (lua.type(-1) !== Type.table) return encodeScalar(lua, settings)
  if (depth >= settings.encodeDepthMax) throw new LuaError(`Cannot serialise, excessive nesting (${depth + 1})`)
  checkNesting(depth + 1)
  lua.reserve(3)
  const length = arrayLength(lua, settings)
  let text = ''
  for (let position = 1; position <= length; position++) {
    lua.pushItem(position)
    text += (position > 1 ? ',' : '') + encodeJson(lua, settings, depth + 1)
    lua.pop()
  }
  if (length > 0) return `[${text}]`
  for (lua.push(undefined); lua.next(); lua.pop())
    text += (text === '' ? '' : ',') + encodeKey(lua, settings) + encodeJson(lua, settings, depth + 1)
  return `{${text}}`
}

/** Returns the array length of the table on top of the Lua stack, or 0 if it must be encoded as a JSON object. */
function arrayLength(lua: Stack, { sparseRatio, sparseSafeLength, convertsSparse }: JsonSettings): number {
  let length = 0
  let count = 0
  for (lua.push(undefined); lua.next(); lua.pop()) {
    const key = lua.type(-2) === Type.number ? lua.number(-2) : 0
    if (key < 1 || key !== (key | 0)) {
      lua.pop(2)
      return 0
    }
    length = Math.max(length, key)
    count++
  }
  if (sparseRatio === 0 || length <= count * sparseRatio || length <= sparseSafeLength) return length
  if (convertsSparse) return 0
  throw cannotEncode(Type.table, 'excessively sparse array')
}

function encodeKey(lua: Stack, settings: JsonSettings): string {
  const type = lua.type(-2)
  if (type === Type.string) return `${quote(lua, lua.string(-2))}:`
  if (type === Type.number) return `"${encodeNumber(lua, lua.number(-2), settings)}":`
  throw cannotEncode(type, 'table key must be a number or string')
}

function encodeScalar(lua: Stack, settings: JsonSettings): string {
  const type = lua.type(-1)
  if (type === Type.string) return quote(lua, lua.string(-1))
  if (type === Type.number) return encodeNumber(lua, lua.number(-1), settings)
  if (type === Type.boolean) return String(lua.boolean(-1))
  if (type === Type.nil || type === Type.pointer) return 'null'
  throw cannotEncode(type, 'type not supported')
}

function encodeNumber(lua: Stack, value: number, { precision, encodesInvalidNumbers }: JsonSettings): string {
  if (Number.isSafeInteger(value) && !Object.is(value, -0)) {
    lua.charge(Cost.value)
    const text = String(value)
    if (text.length <= precision) return text
  } else if (!Number.isFinite(value)) {
    if (encodesInvalidNumbers === false) throw cannotEncode(Type.number, 'must not be NaN or Inf')
    if (encodesInvalidNumbers === 'null') return 'null'
    if (Number.isNaN(value)) return 'nan'
  }
  lua.charge(2 * Cost.number)
  return formatGeneral(value, precision)
}

function quote(lua: Stack, text: string): string {
  let quoted = '"'
  let start = 0
  for (SPECIAL.lastIndex = 0; SPECIAL.test(text); start = SPECIAL.lastIndex) {
    lua.charge(Cost.value)
    quoted += text.slice(start, SPECIAL.lastIndex - 1) + escapes[text.charCodeAt(SPECIAL.lastIndex - 1)]
  }
  return `${quoted}${text.slice(start)}"`
}

function cannotEncode(type: number, reason: string): LuaError {
  return new LuaError(`Cannot serialise ${TYPE_NAMES[type]}: ${reason}`)
}
