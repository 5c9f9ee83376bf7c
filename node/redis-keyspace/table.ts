/** The table of the commands on resident keys. It serves clients, scripts, and reads on a replica. */

import { dataCommands } from './commands/data.ts'
import { scriptCommands } from './commands/scripts.ts'
import type { KeyspaceCommand } from './keyspace.ts'

export { keysOf } from './commands/data.ts'

const NAME_LENGTH_MAX = 32
const FIRST_VERSION = 7

export const keyspaceCommands: ReadonlyMap<string, KeyspaceCommand> = new Map(
  Object.entries({ ...dataCommands, ...scriptCommands }),
)

const byUsualSpelling = new Map(
  [...keyspaceCommands].flatMap(([name, command]) => [
    [name, command] as const,
    [name.toLowerCase(), command] as const,
  ]),
)

export function firstVersionOf({ since = FIRST_VERSION }: KeyspaceCommand): number {
  return since
}

/** Returns the command with this name, if the machine version has it. */
export function findCommand(name: string, machineVersion: number): KeyspaceCommand | undefined {
  if (name.length > NAME_LENGTH_MAX) return undefined
  const command = byUsualSpelling.get(name) ?? byUsualSpelling.get(name.toLowerCase())
  return command !== undefined && firstVersionOf(command) <= machineVersion ? command : undefined
}
