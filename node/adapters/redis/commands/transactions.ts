/** MULTI and WATCH. The connection passes the queued commands of an EXEC to its executor. */

import { limits } from '../../../../wire/limits.ts'
import type { MemoryLevel } from '../../../../wire/model/management/memory.ts'
import type { Condition } from '../../../../wire/redis/operations.ts'
import { word } from '../../../keyspace/base/arguments.ts'
import { error, memoryError, refusal, succeeded } from '../../../keyspace/base/errors.ts'
import { ErrorReply, OK, type Reply, Status } from '../../../keyspace/base/replies.ts'
import type { Commands, Connection, QueuedCommands, Request } from '../command.ts'
import { Reads } from '../execution/reads.ts'
import { anyNameOf } from '../resident/router.ts'
import { expireDueKeys } from './expired-keys.ts'

export const QUEUED = new Status('QUEUED')
const WATCHED_MAX = 4_096

/** Queues a command after MULTI, and returns its reply: QUEUED, or an error, after which EXEC fails. */
export function enqueue(
  queued: QueuedCommands,
  request: Request,
  rejection: ErrorReply | undefined,
  level: MemoryLevel,
): Reply {
  const problem =
    rejection ?? problemOf(queued, request) ?? memoryError(level, queued.requests.length + 1, 'queued commands')
  queued.isAborted ||= problem !== undefined
  if (queued.isAborted) queued.requests.length = 0
  else {
    // The arguments are copied, because each would otherwise keep its whole socket chunk in memory.
    queued.requests.push({ ...request, args: request.args.map((arg) => Buffer.from(arg)) })
    queued.bytes += request.bytes
  }
  return problem ?? QUEUED
}

function problemOf({ requests, bytes }: QueuedCommands, request: Request): ErrorReply | undefined {
  if (request.command!.flags?.includes('no_multi')) {
    return refusal(`Command not allowed inside a transaction: ${word(request.args[0])}`)
  }
  const fits = requests.length < limits.batchMessagesMax && bytes + request.bytes <= limits.messageBytesMax
  return fits
    ? undefined
    : refusal(`a transaction may have ${limits.batchMessagesMax} commands and ${limits.messageBytesMax} bytes`)
}

/** For EXEC: leaves MULTI mode and returns the queued requests. Throws an error reply if they must not run. */
function endTransaction(connection: Connection): { requests: readonly Request[]; watched: Condition[] } {
  const { queued } = connection
  if (queued === undefined) throw error('EXEC without MULTI')
  const watched = [...connection.watched.values()]
  discard(connection)
  if (queued.isAborted) throw new ErrorReply('EXECABORT Transaction discarded because of previous errors.')
  return { requests: queued.requests, watched }
}

function discard(connection: Connection): Reply {
  connection.queued = undefined
  connection.watched.clear()
  return OK
}

export const transactionCommands: Commands = {
  MULTI: {
    arity: 1,
    isImmediate: true,
    run(connection) {
      if (connection.queued !== undefined) throw error('MULTI calls can not be nested')
      connection.queued = { requests: [], bytes: 0, isAborted: false }
      return OK
    },
  },
  EXEC: { arity: 1, isImmediate: true, endTransaction: endTransaction },
  DISCARD: {
    arity: 1,
    isImmediate: true,
    run: (connection) => (connection.queued === undefined ? error('DISCARD without MULTI') : discard(connection)),
  },
  WATCH: {
    arity: -2,
    keys: [1, -1],
    isImmediate: true,
    async run(connection, args) {
      const { queued, watched, services } = connection
      if (queued !== undefined) throw error('WATCH inside MULTI is not allowed')
      const names = new Set(
        args
          .slice(1)
          .map((key) => anyNameOf(connection, key))
          .filter((name) => !watched.has(name)),
      )
      if (watched.size + names.size > WATCHED_MAX) throw refusal(`a connection may watch ${WATCHED_MAX} keys`)
      const reads = new Reads(services.host, (await connection.client()).session)
      await reads.catchUp()
      await expireDueKeys(connection, [...names])
      const conditions = [...names].map((name) => ({
        name,
        version: succeeded(reads.one({ type: 'describe', name })).version,
      }))
      for (const condition of conditions) watched.set(condition.name, condition)
      return OK
    },
  },
  UNWATCH: {
    arity: 1,
    run({ watched }) {
      watched.clear()
      return OK
    },
  },
}
