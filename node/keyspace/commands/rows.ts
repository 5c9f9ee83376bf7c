/** Shorthands for the rows of the command table, and for their keys and permissions. */

import type { Need } from '../../../wire/model/permissions.ts'
import { isInteger, timeoutMs } from '../base/arguments.ts'
import { ErrorReply } from '../base/replies.ts'
import type { KeyspaceCommand, KeyspaceCommands } from '../keyspace.ts'

export type Strings = readonly string[]
export type Run = KeyspaceCommand['run']
type Needs = KeyspaceCommand['needs']

function always(...needs: Need[]): Needs {
  return () => needs
}

export const SEE = always('see')
export const READ = always('read')
export const WRITE = always('write')
/** For a write whose reply reveals the key's content. */
export const READ_WRITE = always('read', 'write')
export const CONFIGURE = always('configure')

export function firstAndRest(first: Needs, rest: Needs): Needs {
  return (keyNumber, args) => (keyNumber === 0 ? first : rest)(keyNumber, args)
}

/** A read-only command whose first argument is its key, unless `more` says otherwise. */
export function reading(arity: number, run: Run, more?: Partial<KeyspaceCommand>): KeyspaceCommand {
  return { arity, writes: false, ...(more?.findKeys ? {} : { keys: [1, 1] }), needs: READ, run, ...more }
}

/** Like `reading`, for a command that may write. */
export function writing(arity: number, run: Run, more?: Partial<KeyspaceCommand>): KeyspaceCommand {
  return reading(arity, run, { writes: true, needs: WRITE, ...more })
}

export function keyless(arity: number, run: Run, writes = false): KeyspaceCommand {
  return { arity, writes, needs: always(), run }
}

/** Adds a timeout in seconds at this position, which counts from the end if it is negative. */
export function blocking(position: number, command: KeyspaceCommand): KeyspaceCommand {
  const timeoutOf = (args: Strings) => timeoutMs(args.at(position)!)
  return {
    ...command,
    timeoutMs: timeoutOf,
    run(keyspace, args, isResp3) {
      timeoutOf(args)
      return command.run(keyspace, args, isResp3)
    },
  }
}

export function inFamily(family: 'list' | 'stream', commands: KeyspaceCommands): KeyspaceCommands {
  return Object.fromEntries(Object.entries(commands).map(([name, command]) => [name, { ...command, family }]))
}

/** Returns the keys that follow their number at this position, or none if that number is invalid. */
export function countedKeys(args: Strings, position: number): Strings {
  const count = isInteger(args[position] ?? '') ? Number(args[position]) : 0
  return count > 0 && position + count < args.length ? args.slice(position + 1, position + 1 + count) : []
}

/** Returns undefined if the arguments are invalid. The command then fails in the same parser, before it uses a key. */
export function ifValid<Result>(parse: () => Result): Result | undefined {
  try {
    return parse()
  } catch (problem) {
    if (problem instanceof ErrorReply) return undefined
    throw problem
  }
}
