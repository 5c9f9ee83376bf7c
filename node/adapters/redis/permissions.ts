/**
 * Checks the permissions of a command before it is planned, as Redis does when it queues a command after MULTI. The
 * state machine checks each operation again. It also checks permissions that depend on a key's type, as for DEL.
 */

import type { Need } from '../../../wire/model/permissions/decisions.ts'
import { missingPermission } from '../../../wire/model/permissions/refusals.ts'
import { type Argument, word } from '../../redis-keyspace/base/arguments.ts'
import { latin1Of } from '../../redis-keyspace/base/bytes.ts'
import { channelOf, nameOfKey } from '../../redis-keyspace/base/names.ts'
import { keysOf as residentKeysOf } from '../../redis-keyspace/table.ts'
import type { Connection, PlannedCommand, Request } from './command.ts'

/** For its keys, a command that is not listed here needs `read` if it is read-only, and otherwise `write`. */
const exceptions: readonly (readonly [commands: RegExp, needs: readonly Need[]])[] = [
  [/^(EXISTS|TYPE|DEL|UNLINK|P?EXPIRE(AT)?|PERSIST|XGROUP)$/, ['see']],
  [/^(B?[LR]POP|LREM|XREADGROUP|XACK|X(AUTO)?CLAIM)$/, ['read']],
  [/^(GETDEL|(IN|DE)CR(BY)?|HINCRBY)$/, ['read', 'write']],
  [/^(XTRIM|XDEL)$/, ['configure']],
]
export const MOVES = /^B?(LMOVE|RPOPLPUSH)$/

export interface Denial {
  readonly subject: string
  readonly message: string
}

/** Returns the first permission that the connection's user lacks for the request. Throws an error reply for a bad key. */
export function denialOf({ login, services: { host }, database }: Connection, request: Request): Denial | undefined {
  const session = login.raw?.session
  const user = session === undefined ? undefined : host.principalOf(session)
  if (!user) return undefined
  const denial = (need: Need, subject: string) =>
    host.may(session!, need, subject) ? undefined : { subject, message: missingPermission(user, need, subject) }
  const command = word(request.args[0])
  if (command === 'PUBLISH' || command === 'SPUBLISH') return denial('publish', channelOf(request.args[1]!))
  const { resident, isResidentOnly } = request.command as PlannedCommand
  const texts = isResidentOnly && request.args.map(latin1Of)
  for (const [position, key] of (texts ? residentKeysOf(resident!, texts) : keysOf(request).map(latin1Of)).entries()) {
    const name = nameOfKey(key, database)
    if (host.may(session!, 'queues', name)) continue
    for (const need of texts ? resident!.needs(position, texts) : needsOf(command, request, position)) {
      const found = denial(need, name)
      if (found !== undefined) return found
    }
  }
  return undefined
}

function needsOf(name: string, { command }: Request, position: number): readonly Need[] {
  if (MOVES.test(name)) return [position === 0 ? 'read' : 'write']
  return (
    exceptions.find(([commands]) => commands.test(name))?.[1] ?? [command!.flags?.includes('write') ? 'write' : 'read']
  )
}

export function keysOf<Arg extends Argument>({
  command,
  args,
}: {
  command: Request['command']
  args: readonly Arg[]
}): Arg[] {
  const { keys, flags } = command!
  if (keys !== undefined) return args.slice(keys[0], (keys[1] < 0 ? args.length + keys[1] : keys[1]) + 1)
  if (!flags?.includes('movablekeys')) return []
  // In XREAD and XREADGROUP, the word STREAMS is followed by the keys and then by their ids. A group or a consumer may
  // also be named STREAMS, and must not be mistaken for that word.
  const start = word(args[1]) === 'GROUP' ? 4 : 1
  const first = args.findIndex((arg, i) => i >= start && word(arg) === 'STREAMS') + 1
  return first === 0 ? [] : args.slice(first, first + Math.floor((args.length - first) / 2))
}
