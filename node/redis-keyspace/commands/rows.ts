/** Shorthands for the rows of the command table, and for their keys and permissions. */

import type { Need } from '../../../wire/model/permissions/decisions.ts'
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
/** The permissions for a command that writes a key and also reveals the key's content in its reply. */
export const READ_WRITE = always('read', 'write')
export const CONFIGURE = always('configure')

export function firstAndRest(first: Needs, rest: Needs): Needs {
  return (keyNumber, args) => (keyNumber === 0 ? first : rest)(keyNumber, args)
}

export function reading(arity: number, run: Run, more?: Partial<KeyspaceCommand>): KeyspaceCommand {
  return { arity, writes: false, ...(more?.findKeys ? {} : { keys: [1, 1] }), needs: READ, run, ...more }
}

export function writing(arity: number, run: Run, more?: Partial<KeyspaceCommand>): KeyspaceCommand {
  return reading(arity, run, { writes: true, needs: WRITE, ...more })
}

export function keyless(arity: number, run: Run, writes = false): KeyspaceCommand {
  return { arity, writes, needs: always(), run }
}

/** Returns a command's blocking variant, whose timeout in seconds is the argument `args.at(position)`. */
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

/** Returns the keys that follow the `numkeys` argument at `position`, or none if `numkeys` is invalid. */
export function countedKeys(args: Strings, position: number): Strings {
  const count = isInteger(args[position] ?? '') ? Number(args[position]) : 0
  return count > 0 && position + count < args.length ? args.slice(position + 1, position + 1 + count) : []
}

/** An error in the arguments is ignored here, because the command reports it when it runs. */
export function ifValid<Result>(parse: () => Result): Result | undefined {
  try {
    return parse()
  } catch (problem) {
    if (problem instanceof ErrorReply) return undefined
    throw problem
  }
}
