/** Selects the subcommand of a command such as XGROUP. */
import { type Args, findSubcommand } from '../../../redis-keyspace/base/arguments.ts'
import type { Command } from '../command.ts'

const namesByHandler = new WeakMap<object, readonly string[]>()

export function subcommands<Context, Result>(
  table: Readonly<Record<string, readonly [arity: number, handle: (context: Context, args: Args) => Result]>>,
  advice = '',
): (context: Context, args: Args) => Result {
  const byName = new Map(Object.entries(table))
  const handler = (context: Context, args: Args) => findSubcommand(byName, args, advice)(context, args)
  namesByHandler.set(handler, [...byName.keys()])
  return handler
}

/** The names for COMMAND LIST: that of the command, and those of its subcommands, such as `client|id`. */
export function listedNames([name, command]: readonly [string, Command]): string[] {
  const handler = 'run' in command ? command.run : 'plan' in command ? command.plan : command
  const names = namesByHandler.get(handler) ?? []
  return [name, ...names.map((each) => `${name}|${each}`)].map((each) => each.toLowerCase())
}
