/** The commands that run and manage Lua scripts. */
import { integer, quotedArgument, word } from '../base/arguments.ts'
import { error, refusal, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS } from '../base/meter.ts'
import { ErrorReply, OK, type Reply, Status } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import { engine, type Script } from '../lua/engine.ts'
import { sha1Of } from '../lua/libraries/redis.ts'

/**
 * Each run of a stored script is charged this fraction of its compilation cost. The charge must be the same on all
 * nodes, whether or not they have cached the compiled script, and must bound the work of a cache miss.
 */
const STORED_COMPILE_SHARE = 1 / 16

const noScript = new ErrorReply('NOSCRIPT No matching script. Please use EVAL.')
const help = [
  'SCRIPT <subcommand> [<arg> ...]. Subcommands are:',
  'LOAD <script>',
  'EXISTS <sha1> [<sha1> ...]',
  'FLUSH [ASYNC|SYNC]',
  'KILL',
].map((line) => new Status(line))

export const scriptCommands: KeyspaceCommands = {
  EVAL: evaluation((keyspace, source) => load(keyspace, source).script, true),
  EVAL_RO: evaluation((keyspace, source) => load(keyspace, source).script, false),
  EVALSHA: evaluation(findStored, true),
  EVALSHA_RO: evaluation(findStored, false),
  SCRIPT: { arity: -2, writes: true, isClientOnly: true, needs: () => [], run: manageScripts },
}

function evaluation(find: (keyspace: Keyspace, arg: string) => Script, writes: boolean): KeyspaceCommand {
  return {
    arity: -3,
    writes,
    isClientOnly: true,
    findKeys: (args) => args.slice(3, 3 + (keyCountOf(args) ?? 0)),
    // A script needs no permission for its declared keys. Each command that it calls is checked instead.
    needs: () => [],
    run(keyspace, args) {
      const count = keyCountOf(args)
      if (count === undefined) {
        const isNegative = integer(args[2]) < 0
        throw error(`Number of keys can't be ${isNegative ? 'negative' : 'greater than number of args'}`)
      }
      const script = find(keyspace, args[1]!)
      if (!writes && script.shebang?.mayWrite)
        return error('Can not execute a script with write flag using *_ro command.')
      return engine.run(script, args.slice(3, 3 + count), args.slice(3 + count), keyspace, !writes)
    },
  }
}

function keyCountOf(args: readonly string[]): number | undefined {
  const text = args[2] ?? ''
  return /^(?:0|[1-9]\d{0,9})$/.test(text) && Number(text) <= args.length - 3 ? Number(text) : undefined
}

function findStored(keyspace: Keyspace, arg: string): Script {
  const sha = arg.toLowerCase()
  const source = keyspace.script(sha)
  if (source === undefined) throw noScript
  return compile(keyspace, sha, source, STORED_COMPILE_SHARE)
}

function load(keyspace: Keyspace, source: string): { readonly script: Script; readonly isStored: boolean } {
  const sha = sha1Of(source)
  const stored = keyspace.script(sha)
  keyspace.meter.chargeBytes(source.length)
  if (stored === source) return { script: compile(keyspace, sha, stored, STORED_COMPILE_SHARE), isStored: true }
  if (stored !== undefined) throw error('another script with the same SHA-1 is already loaded')
  const script = compile(keyspace, sha, source, 1)
  return { script, isStored: keyspace.storeScript(sha, script.source) }
}

function compile({ meter }: Keyspace, sha: string, source: string, share: number): Script {
  const script = engine.compile(sha, source, meter)
  meter.charge(Math.ceil(script.compileUnits * share))
  return script
}

function manageScripts(keyspace: Keyspace, [, name = '', ...args]: readonly string[]): Reply {
  switch (word(name)) {
    case 'LOAD': {
      if (args.length !== 1) throw wrongArity('script|load')
      const { script, isStored } = load(keyspace, args[0]!)
      if (isStored) return script.sha
      throw new ErrorReply('OOM the script cache is full of recently used scripts: use EVAL, or run SCRIPT FLUSH')
    }
    case 'EXISTS':
      if (args.length === 0) throw wrongArity('script|exists')
      keyspace.meter.charge(ELEMENT_UNITS * args.length)
      return args.map((sha) => Number(keyspace.script(sha.toLowerCase()) !== undefined))
    case 'FLUSH':
      if (args.length > 1 || !/^a?sync$/i.test(args[0] ?? 'sync'))
        throw error('SCRIPT FLUSH only support SYNC|ASYNC option')
      keyspace.flushScripts()
      return OK
    case 'KILL':
      // SCRIPT KILL never finds a running script: scripts run atomically, and their work budget ends them.
      throw args.length > 0 ? wrongArity('script|kill') : new ErrorReply('NOTBUSY No scripts in execution right now.')
    case 'HELP':
      return help
    case 'DEBUG':
      throw refusal('SCRIPT DEBUG is not supported by meshmq')
    default:
      throw error(`unknown subcommand ${quotedArgument(name)}. Try SCRIPT HELP.`)
  }
}
