/** Selects the subcommand of a command such as XGROUP. */
import { type Args, hasArity, word } from '../../../keyspace/base/arguments.ts'
import { wrongArity } from '../../../keyspace/base/errors.ts'
import { unknownSubcommand } from '../unsupported.ts'

/** An arity counts the names of the command and the subcommand too, and a negative one is a minimum. */
export function subcommands<Context, Result>(
  table: Readonly<Record<string, readonly [arity: number, handle: (context: Context, args: Args) => Result]>>,
): (context: Context, args: Args) => Result {
  const byName = new Map(Object.entries(table))
  return (context, args) => {
    const [arity, handle] = byName.get(word(args[1])) ?? []
    if (arity === undefined) throw unknownSubcommand(args, [...byName.keys()])
    if (!hasArity(args, arity)) throw wrongArity(`${word(args[0])}|${word(args[1])}`)
    return handle!(context, args)
  }
}
