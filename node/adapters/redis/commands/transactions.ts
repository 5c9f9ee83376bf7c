/** MULTI and WATCH. The connection passes the queued commands of an EXEC to its executor. */

import { limits } from '../../../../wire/limits.ts'
import type { Condition } from '../../../../wire/redis/operations.ts'
import { systemClock } from '../../../base/clock.ts'
import { runInTimeSlices } from '../../../base/time-slice.ts'
import { word } from '../../../redis-keyspace/base/arguments.ts'
import { error, refusal, succeeded } from '../../../redis-keyspace/base/errors.ts'
import { ErrorReply, OK, type Reply, Status } from '../../../redis-keyspace/base/replies.ts'
import type { Commands, Connection, QueuedCommands, Request } from '../command.ts'
import { Reads } from '../execution/reads.ts'
import { holdingError } from '../held-memory.ts'
import { partCountOf } from '../request-parts.ts'
import { anyNameOf } from '../resident/router.ts'
import { watchedBytesOf } from '../watched-keys.ts'
import { expireDueKeys } from './expired-keys.ts'

export const QUEUED = new Status('QUEUED')
/** The estimated heap of a queued command, of each argument and of each byte, at the peak of its EXEC. */
const COMMAND_BYTES = 1_800
const ARGUMENT_BYTES = 400
const COPIES = 4
/** The estimated heap of a command, and of each argument, until EXEC. The arguments' bytes are outside the heap. */
const WAITING_BYTES = 130
/** What a command, and each of its arguments, adds to a frame besides the arguments' bytes. */
const PREFIX_BYTES = 2

/** Queues a command after MULTI, and returns its reply: QUEUED, or an error, after which EXEC fails. */
export function enqueue(
  connection: Connection,
  queued: QueuedCommands,
  request: Request,
  rejection: ErrorReply | undefined,
): Reply {
  const { command, args } = request
  const parts = partCountOf(request)
  // Each part repeats the command's name.
  const repeatedBytes = (parts - 1) * (2 * PREFIX_BYTES + args[0]!.length)
  const bytes = args.reduce((sum, { length }) => sum + PREFIX_BYTES + length, PREFIX_BYTES + repeatedBytes)
  queued.peakBytes += COMMAND_BYTES * parts + ARGUMENT_BYTES * (args.length + parts - 1) + COPIES * bytes
  queued.bytes += bytes
  queued.commandCount += parts
  queued.argumentCount += args.length + parts - 1
  const problem =
    rejection ??
    problemOf(queued, request) ??
    holdingError(connection, 'queued commands', queued.commandCount, queued.peakBytes - queued.heapBytes)
  queued.isAborted ||= problem !== undefined
  if (queued.isAborted) Object.assign(queued, emptyQueue(), { isAborted: true })
  else {
    // The arguments are copied, because each would otherwise keep its whole socket chunk in memory.
    queued.requests.push({ command, args: args.map((arg) => Buffer.from(arg)), bytes: request.bytes })
    queued.heapBytes += WAITING_BYTES * (1 + args.length)
  }
  return problem ?? QUEUED
}

export function emptyQueue(): QueuedCommands {
  return { requests: [], bytes: 0, commandCount: 0, argumentCount: 0, heapBytes: 0, peakBytes: 0, isAborted: false }
}

function problemOf(queued: QueuedCommands, request: Request): ErrorReply | undefined {
  if (request.command!.flags?.includes('no_multi')) {
    return refusal(`Command not allowed inside a transaction: ${word(request.args[0])}`)
  }
  const { transactionCommandsMax: commandsMax, transactionArgumentsMax: argumentsMax } = limits
  const { commandCount, bytes, argumentCount } = queued
  if (commandCount > commandsMax) return refusal(`a transaction may have ${commandsMax} commands`)
  if (argumentCount > argumentsMax) return refusal(`a transaction may have ${argumentsMax} arguments`)
  return bytes > limits.messageBytesMax ? refusal(`a transaction may have ${limits.messageBytesMax} bytes`) : undefined
}

/** For EXEC: leaves MULTI mode and returns the queued requests. Throws an error reply if they must not run. */
function endTransaction(connection: Connection): { requests: readonly Request[]; watched: Condition[] } {
  const { queued } = connection
  if (queued === undefined) throw error('EXEC without MULTI')
  const watched = [...connection.watched.byName.values()]
  discard(connection)
  if (queued.isAborted) throw new ErrorReply('EXECABORT Transaction discarded because of previous errors.')
  return { requests: queued.requests, watched }
}

function discard(connection: Connection): Reply {
  connection.queued = undefined
  connection.watched.clear()
  return OK
}

/** Returns the conditions that the keys stay as they are now. */
function* conditionsOf(
  { services }: Connection,
  reads: Reads,
  names: Iterable<string>,
): Generator<undefined, Condition[]> {
  const conditions: Condition[] = []
  for (const name of names) {
    const { version } = succeeded(reads.one({ type: 'describe', name }))
    conditions.push({ name, version, ...(version === '' && { missingAt: services.host.publicFacts.appliedIndex }) })
    yield
  }
  return conditions
}

export const transactionCommands: Commands = {
  MULTI: {
    arity: 1,
    isImmediate: true,
    run(connection) {
      if (connection.queued !== undefined) throw error('MULTI calls can not be nested')
      connection.queued = emptyQueue()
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
      const { queued, watched } = connection
      if (queued !== undefined) throw error('WATCH inside MULTI is not allowed')
      const names = new Set(
        args
          .slice(1)
          .map((key) => anyNameOf(connection, key))
          .filter((name) => !watched.byName.has(name)),
      )
      const [count, watchedMax] = [watched.byName.size + names.size, limits.watchedKeysMax]
      if (count > watchedMax) throw refusal(`a connection may watch ${watchedMax} keys`)
      const reads = new Reads(connection, (await connection.client()).session)
      await reads.catchUp()
      await expireDueKeys(connection, [...names])
      const conditions = await runInTimeSlices(systemClock, conditionsOf(connection, reads, names))
      const refused = names.size > 0 && holdingError(connection, 'watched keys', count, watchedBytesOf(names))
      if (refused) throw refused
      watched.add(conditions)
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
