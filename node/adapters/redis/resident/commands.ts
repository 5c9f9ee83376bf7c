/**
 * Adds the commands on in-memory keys (node/redis-keyspace/) to the adapter's command table. They go into a pipeline as raw
 * commands, which means that the state machine gets their arguments unchanged.
 */

import type { Args } from '../../../redis-keyspace/base/arguments.ts'
import { word } from '../../../redis-keyspace/base/arguments.ts'
import { refusal } from '../../../redis-keyspace/base/errors.ts'
import { nameOfKey } from '../../../redis-keyspace/base/names.ts'
import { ErrorReply, Latin1Reply, NO_ARRAY, OK, type Reply } from '../../../redis-keyspace/base/replies.ts'
import type { KeyspaceCommand } from '../../../redis-keyspace/keyspace.ts'
import { firstVersionOf, keysOf, keyspaceCommands } from '../../../redis-keyspace/table.ts'
import type { Answer, Command, Commands, Plan, PlannedCommand } from '../command.ts'
import { emptyGroupRead } from '../commands/groups.ts'
import { BLOCKING_KEYS_MAX, Blocked, POP } from '../execution/waiters.ts'
import { MOVES } from '../permissions.ts'
import { rawCommandOf } from './router.ts'

/** The commands that the adapter implements itself, although node/redis-keyspace/ also has them for use in scripts. */
const OWN = /^(S?PUBLISH|XREAD|PING|ECHO|TIME|WAIT)$/
/** The commands whose reply is the only copy of the list elements that they remove. Moves keep theirs in another list. */
const POPS = /^B?(LPOP|RPOP|LMPOP)$/

export function withResidentCommands(own: Commands): Map<string, Command> {
  const commands = new Map(Object.entries(own))
  for (const [name, resident] of keyspaceCommands) {
    const command = commands.get(name) ?? residentOnly(name, resident)
    if (!OWN.test(name)) commands.set(name, { ...command, resident, ...(POPS.test(name) && { isPop: true }) })
  }
  return commands
}

function residentOnly(name: string, resident: KeyspaceCommand): PlannedCommand {
  const { arity, writes, keys, findKeys, timeoutMs } = resident
  return {
    arity,
    ...(keys && { keys }),
    flags: [
      writes ? 'write' : 'readonly',
      ...(timeoutMs ? ['blocking' as const] : []),
      ...(findKeys ? ['movablekeys' as const] : []),
    ],
    isResidentOnly: true,
    plan() {
      throw refusal(
        `${name} needs machine version ${firstVersionOf(resident)}: upgrade all nodes, and finalize the upgrade`,
      )
    },
  }
}

export function clientReply(reply: Reply): Reply {
  return reply === OK || reply instanceof ErrorReply || typeof reply === 'number' ? reply : new Latin1Reply(reply)
}

export function planResident(plan: Plan, command: KeyspaceCommand, args: Args): Answer {
  const raw = rawCommandOf(plan.connection, args)
  const blocks = command.timeoutMs !== undefined && !plan.isTransaction
  const keys = blocks ? keysOf(command, raw.args) : []
  if (keys.length > BLOCKING_KEYS_MAX) throw refusal(`a command may wait for ${BLOCKING_KEYS_MAX} keys`)
  const result = plan.addCommand(raw, command.writes)
  return () => {
    const reply = result()
    if (reply === NO_ARRAY && word(args[0]) === 'XREADGROUP') return emptyGroupRead(plan, args)
    if (!blocks || (reply !== null && reply !== NO_ARRAY)) return clientReply(reply)
    const type = command.family === 'list' ? 'list' : 'zset'
    return new Blocked({
      names: (MOVES.test(word(args[0])) ? keys.slice(0, 1) : keys).map((key) => nameOfKey(key, raw.database)),
      timeoutMs: command.timeoutMs!(raw.args),
      competition: type === 'list' ? POP : type,
      // If the user may no longer read the key, wake the blocked command so that it gets the permission error.
      available: (name) => plan.reads.view.poppable(name, type) ?? Number.POSITIVE_INFINITY,
      args,
    })
  }
}
