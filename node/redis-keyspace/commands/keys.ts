/** Commands on keys of any type, and the commands without keys that scripts may call. */

import { type Argument, integer, word } from '../base/arguments.ts'
import { error, refusal, syntaxError, wrongArity } from '../base/errors.ts'
import { ELEMENT_UNITS } from '../base/meter.ts'
import { OK, type Reply, Status } from '../base/replies.ts'
import type { Keyspace, KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'
import { detached } from '../values/collection.ts'
import { itemsOf, ValueBuilder } from '../values/items.ts'
import { bytesOf, typeOf } from '../values/value.ts'
import { noSuchKey } from './collections.ts'
import {
  firstAndRest,
  keyless,
  READ,
  READ_WRITE,
  type Run,
  reading,
  SEE,
  type Strings,
  WRITE,
  writing,
} from './rows.ts'

/** Gives `target` the value and the TTL of `source`, which must exist. */
function duplicate(keyspace: Keyspace, source: string, target: string): void {
  const value = keyspace.readAny(source)!
  const type = typeOf(value)
  // The target may be a list or stream that is stored on disk, which `set` refuses to overwrite. Reading the target
  // first converts it to a resident key.
  if ((type === 'list' || type === 'stream') && keyspace.typeOf(target) === type) keyspace.read(target, type)
  keyspace.set(target, typeof value === 'string' ? value : value.clone(), keyspace.expiryOf(source)!)
}

function rename(replaces: boolean): KeyspaceCommand {
  const run: Run = (keyspace, [, source, target]) => {
    if (!keyspace.exists(source!)) throw noSuchKey
    if (!replaces && keyspace.exists(target!)) return 0
    if (source !== target) {
      duplicate(keyspace, source!, target!)
      keyspace.delete(source!)
    }
    return replaces ? OK : 1
  }
  return writing(3, run, { keys: [1, 2], needs: firstAndRest(READ_WRITE, WRITE) })
}

function copy(keyspace: Keyspace, args: Strings): Reply {
  const [source, target] = [args[1]!, args[2]!]
  for (const option of args.slice(3)) {
    if (word(option) === 'DB') throw refusal('COPY works only within the selected database: leave out the option DB')
    if (word(option) !== 'REPLACE') throw syntaxError
  }
  if (source === target) throw error('source and destination objects are the same')
  if (!keyspace.exists(source) || (args.length === 3 && keyspace.exists(target))) return 0
  // Make a deep copy, although the keys could share their data. A restart would duplicate the shared data, and the
  // memory alarm cannot foresee that growth.
  const value = keyspace.readAny(source)!
  const builder = new ValueBuilder(typeOf(value))
  keyspace.meter.chargeBytes(bytesOf(value))
  for (const item of itemsOf(value)) {
    keyspace.meter.charge(ELEMENT_UNITS)
    builder.add(typeof item === 'string' ? detached(item) : item)
  }
  duplicate(keyspace, source, target)
  keyspace.set(target, builder.finish(), 'kept')
  return 1
}

function countKeys(test: (keyspace: Keyspace, key: string) => boolean): Run {
  return (keyspace, args) => args.slice(1).filter((key) => test(keyspace, key)).length
}

/** A script's PUBLISH cannot report its receivers, since the message is sent only after the commit. */
function publish(isSharded: boolean): Run {
  return (keyspace, args) => {
    keyspace.publish(args[1]!, args[2]!, isSharded)
    return 0
  }
}

/** SAMPLES has no effect, since the size of each value is known. */
function memory(keyspace: Keyspace, args: Strings): Reply {
  if (word(args[1]) !== 'USAGE') throw error(`unknown subcommand '${args[1]!.slice(0, 32)}'. meshmq has MEMORY USAGE`)
  if (args.length < 3) throw wrongArity('memory|usage')
  if (args.length > 3 && (args.length !== 5 || word(args[3]) !== 'SAMPLES' || integer(args[4]) < 0)) throw syntaxError
  return keyspace.sizeOf(args[2]!) ?? null
}

/** The connection's earlier writes have their replies by now, so they are on the disks of a majority. */
export function wait(otherVoters: number, args: readonly Argument[]): Reply {
  integer(args[1])
  if (integer(args[2], error('timeout is not an integer or out of range')) < 0) throw error('timeout is negative')
  return otherVoters
}

const deletion = writing(
  -2,
  countKeys((keyspace, key) => keyspace.delete(key)),
  { keys: [1, -1] },
)
const existence = reading(
  -2,
  countKeys((keyspace, key) => keyspace.exists(key)),
  { keys: [1, -1], needs: SEE },
)

export const keyCommands: KeyspaceCommands = {
  DEL: deletion,
  UNLINK: deletion,
  EXISTS: existence,
  TOUCH: existence,
  TYPE: reading(2, (keyspace, args) => new Status(keyspace.typeOf(args[1]!) ?? 'none'), { needs: SEE }),
  RENAME: rename(true),
  RENAMENX: rename(false),
  COPY: writing(-3, copy, { keys: [1, 2], needs: firstAndRest(READ, WRITE) }),
  MEMORY: reading(-2, memory, { since: 8, findKeys: (args) => (word(args[1]) === 'USAGE' ? args.slice(2, 3) : []) }),
  DBSIZE: { ...keyless(1, (keyspace) => keyspace.size()), countsAllKeys: true },
  TIME: keyless(1, ({ nowMs }) => [String(Math.floor(nowMs / 1000)), String(Math.floor((nowMs % 1000) * 1000))]),
  PING: keyless(-1, (_, args) => {
    if (args.length > 2) throw wrongArity('ping')
    return args[1] ?? new Status('PONG')
  }),
  ECHO: keyless(2, (_, args) => args[1]!),
  WAIT: { ...keyless(3, (keyspace, args) => wait(keyspace.otherVoters, args)), since: 9 },
  PUBLISH: keyless(3, publish(false), true),
  SPUBLISH: keyless(3, publish(true), true),
}
