/** The library `redis`. Its errors are tables with the field `err`. */
import { createHash } from 'node:crypto'
import { error } from '../../base/errors.ts'
import { ErrorReply, type Reply } from '../../base/replies.ts'
import { Type } from '../api.ts'
import { Cost } from '../limits.ts'
import { formatShortest } from '../numbers.ts'
import { pushReply } from '../replies.ts'
import type { Run } from '../run.ts'
import type { Library, Vm } from '../vm.ts'

const WRONG_ARGUMENTS = 'ERR wrong number or type of arguments'

export function sha1Of(text: string): string {
  return createHash('sha1').update(text, 'latin1').digest('hex')
}

export const redis: Library = {
  call(lua, run) {
    const reply = runCommand(lua, run)
    pushReply(lua, reply, run.isResp3)
    return reply instanceof ErrorReply ? lua.raise() : 1
  },
  pcall(lua, run) {
    pushReply(lua, runCommand(lua, run), run.isResp3)
    return 1
  },
  error_reply(lua) {
    if (lua.size !== 1 || lua.type(1) !== Type.string) return lua.pushRecord('err', WRONG_ARGUMENTS)
    const text = lua.string(1).replace(/^-/, '')
    return lua.pushRecord('err', (text.includes(' ') ? text : `ERR ${text}`).replace(/\r?\n$/, ''))
  },
  status_reply(lua) {
    if (lua.size !== 1 || lua.type(1) !== Type.string) return lua.pushRecord('err', WRONG_ARGUMENTS)
    return lua.pushRecord('ok', lua.string(1))
  },
  sha1hex(lua) {
    if (lua.size !== 1) fail(lua, 'wrong number of arguments')
    lua.charge(Cost.hash)
    return lua.push(sha1Of(lua.isText(1) ? lua.string(1) : ''))
  },
  setresp(lua, run) {
    if (lua.size !== 1) fail(lua, 'redis.setresp() requires one argument.')
    const version = firstNumber(lua)
    if (version !== 2 && version !== 3) fail(lua, 'RESP version must be 2 or 3.')
    run.isResp3 = version === 3
    return 0
  },
  /** `redis.log` writes nothing, since every node runs the script, and runs it again when it replays its log. */
  log(lua) {
    if (lua.size < 2) fail(lua, 'redis.log() requires two arguments or more.')
    if (lua.api.lua_isnumber(lua.state, 1) === 0) fail(lua, 'First argument must be a number (log level).')
    if ((firstNumber(lua) & ~3) !== 0) fail(lua, 'Invalid log level.')
    return 0
  },
  /** `redis.set_repl` only validates its argument, since all writes are always replicated. */
  set_repl(lua) {
    if (lua.size !== 1) fail(lua, 'redis.set_repl() requires one argument.')
    if ((firstNumber(lua) & ~3) !== 0)
      fail(lua, 'Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.')
    return 0
  },
  acl_check_cmd: (lua) => fail(lua, 'redis.acl_check_cmd() is not supported by meshmq'),
  replicate_commands: (lua) => lua.push(true),
  breakpoint: (lua) => lua.push(false),
  debug: () => 0,
  ...{ LOG_DEBUG: 0, LOG_VERBOSE: 1, LOG_NOTICE: 2, LOG_WARNING: 3 },
  ...{ REPL_NONE: 0, REPL_AOF: 1, REPL_SLAVE: 2, REPL_REPLICA: 2, REPL_ALL: 3 },
  // Changing the Redis version that scripts see needs a new machine version, since it can change their results.
  ...{ REDIS_VERSION: '7.4.0', REDIS_VERSION_NUM: 0x07_04_00 },
}

function fail(lua: Vm, text: string): never {
  lua.pushRecord('err', `ERR ${text}`)
  return lua.raise()
}

function firstNumber(lua: Vm): number {
  return lua.api.lua_tonumber(lua.state, 1) | 0
}

function runCommand(lua: Vm, { host, isResp3, isReadOnly }: Run): Reply {
  const { size } = lua
  if (size === 0) return error('Please specify at least one argument for this redis lib call')
  const args: string[] = []
  for (let index = 1; index <= size; index++) {
    const type = lua.type(index)
    if (type === Type.string) args.push(lua.string(index))
    else if (type === Type.number) {
      const value = lua.number(index)
      lua.charge(Number.isSafeInteger(value) ? Cost.value : Cost.number)
      args.push(formatShortest(value))
    } else return error('Lua redis lib command arguments must be strings or integers')
  }
  lua.pop(size)
  lua.charge(Cost.command)
  lua.settle()
  let reply: Reply
  try {
    reply = host.call(args, isResp3, isReadOnly)
  } catch (thrown) {
    if (!(thrown instanceof ErrorReply)) throw thrown
    reply = thrown
  }
  lua.grant()
  // An error reply costs as many work units as an exception, since most commands produce their errors by throwing.
  if (reply instanceof ErrorReply) lua.charge(Cost.error)
  return reply
}
