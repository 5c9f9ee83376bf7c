/** A command such as DEL runs key by key, and each key counts as a command toward the limits of a transaction. */

import type { Command, Request } from './command.ts'

function runsKeyByKey(command: Command | undefined): boolean {
  return command !== undefined && 'combine' in command
}

/** Returns one request for each key of such a command, and otherwise the request itself. */
export function partsOf(request: Request): readonly Request[] {
  const { command, args } = request
  return runsKeyByKey(command) ? args.slice(1).map((key) => ({ ...request, args: [args[0]!, key] })) : [request]
}

/** The length of `partsOf(request)`, without building the parts. */
export function partCountOf({ command, args }: Request): number {
  return runsKeyByKey(command) ? args.length - 1 : 1
}
