import { describe, expect, it } from 'vitest'
import { ErrorReply, OK } from '../../../node/redis-keyspace/base/replies.ts'
import { scriptCommands } from '../../../node/redis-keyspace/commands/scripts.ts'
import { sha1Of } from '../../../node/redis-keyspace/lua/libraries/redis.ts'
import { evaluate, newKeyspace } from './evaluate.ts'

const failure = (text: string) => ({ text: expect.stringContaining(text) })
const SET = "return redis.call('set', 'k', 1)"

describe('the commands for scripts', () => {
  it('pass binary keys and arguments of any size', () => {
    const bytes = String.fromCharCode(...Array(256).keys())
    const large = bytes.repeat(10_000)
    const args = ['EVAL', 'return {KEYS, ARGV}', '1', bytes, '', large]
    expect(newKeyspace().run(args)).toEqual([[bytes], ['', large]])
    expect(scriptCommands.EVAL!.findKeys!(args)).toEqual([bytes])
  })

  it('load, find and flush scripts, whatever images are cached', () => {
    const keyspace = newKeyspace()
    const sha = 'e0e1f9fabfc9d4800c877a703b823ac0578ff8db'
    expect(keyspace.run(['SCRIPT', 'load', 'return 1'])).toBe(sha)
    expect(keyspace.run(['SCRIPT', 'exists', sha, 'other'])).toEqual([1, 0])
    expect(keyspace.run(['EVALSHA', sha.toUpperCase(), '0'])).toBe(1)
    expect(keyspace.run(['SCRIPT', 'flush', 'async'])).toBe(OK)
    expect(keyspace.run(['EVALSHA', sha, '0'])).toEqual(failure('NOSCRIPT'))
    keyspace.run(['EVAL', 'return 1', '0'])
    expect(keyspace.run(['EVALSHA_RO', sha, '0'])).toBe(1)
  })

  it('run a script that only another node has compiled', () => {
    const keyspace = newKeyspace()
    keyspace.storeScript(sha1Of('return "elsewhere"'), 'return "elsewhere"')
    expect(keyspace.run(['EVALSHA', sha1Of('return "elsewhere"'), '0'])).toBe('elsewhere')
  })

  it('still run EVAL if there is no room for the script, but refuse SCRIPT LOAD', () => {
    const keyspace = Object.assign(newKeyspace(), { storeScript: () => false })
    expect(keyspace.run(['EVAL', 'return 2', '0'])).toBe(2)
    expect(keyspace.run(['SCRIPT', 'LOAD', 'return 2'])).toEqual(failure('OOM'))
  })

  it.each([
    [['EVAL', 'return 1', '-1'], "can't be negative"],
    [['EVAL', 'return 1', '1'], 'greater than number of args'],
    [['EVAL', 'return 1', 'x'], 'not an integer'],
    [['EVAL', 'return (', '0'], 'Error compiling script (new function): user_script:1: unexpected symbol'],
    [['SCRIPT', 'LOAD', '#!lua flags=x\n'], 'Unexpected flag in script shebang: x'],
    [['SCRIPT', 'LOAD', '#!js\n'], 'Unexpected engine'],
    [['SCRIPT', 'KILL'], 'NOTBUSY'],
    [['SCRIPT', 'x'], "unknown subcommand 'x'"],
  ])('refuse %j, and store nothing', (args, text) => {
    const keyspace = newKeyspace()
    expect(keyspace.run(args)).toEqual(failure(text))
    expect(keyspace.scripts.size).toBe(0)
  })

  it.each([
    ['EVAL_RO', SET, 'Write commands are not allowed'],
    ['EVAL', `#!lua flags=allow-oom,no-writes\n${SET}`, 'Write commands are not allowed'],
    ['EVAL_RO', `#!lua\n${SET}`, 'with write flag'],
  ])('keep %s %j from writing', (name, source, text) => {
    expect(newKeyspace().run([name, source, '0'])).toEqual(failure(text))
  })

  it('keep the writes before an error, and name its line', () => {
    const keyspace = newKeyspace()
    const source = "redis.call('set', 'k', 'a')\nredis.call('incr', 'k')\nredis.call('del', 'k')"
    expect(evaluate(source, undefined, keyspace)).toStrictEqual(
      new ErrorReply(`ERR value is not an integer or out of range script: ${sha1Of(source)}, on @user_script:2.`),
    )
    expect(keyspace.run(['GET', 'k'])).toBe('a')
  })
})
