/** The error replies of commands, with the wording that Redis clients look for. */

import type { ErrorCode } from '../../../wire/errors.ts'
import type { MemoryLevel } from '../../../wire/model/management/memory.ts'
import type { Failure } from '../../../wire/redis/results.ts'
import { ErrorReply } from './replies.ts'

export function error(text: string): ErrorReply {
  return new ErrorReply(`ERR ${text}`)
}

/**
 * An error reply for a cause that Redis does not have, such as a limit of meshmq. It discards a whole transaction,
 * because the client does not expect a single command to fail for this reason.
 *
 * Its code is never ERR or WRONGTYPE. For these, phpredis returns false instead of raising an exception, and programs
 * that never see the error with Redis do not check the result.
 */
export class Refusal extends ErrorReply {}

export function refusal(text: string): Refusal {
  return new Refusal(`REFUSED ${text}`)
}

export const syntaxError = error('syntax error')
export const notAnInteger = error('value is not an integer or out of range')
export const wrongType = new ErrorReply('WRONGTYPE Operation against a key holding the wrong kind of value')
export const groupExists = new ErrorReply('BUSYGROUP Consumer Group name already exists')
export const noLogin = new ErrorReply('NOAUTH Authentication required.')

export function wrongArity(command: string): ErrorReply {
  return error(`wrong number of arguments for '${command.toLowerCase()}' command`)
}

export function quoted(bytes: Buffer | undefined): string {
  return `'${bytes?.toString('utf8', 0, 128) ?? ''}'`
}

/** Clients retry after LOADING and TRYAGAIN, or at least know them as temporary. */
const codes: Partial<Record<ErrorCode, string>> = {
  Forbidden: 'NOPERM',
  QueueFull: 'OOM',
  DiskFull: 'OOM',
  LimitExceeded: 'OOM',
  NoQuorum: 'LOADING',
  Connection: 'LOADING',
  Draining: 'LOADING',
  Closed: 'LOADING',
  SessionLost: 'LOADING',
  Overloaded: 'TRYAGAIN',
  Timeout: 'TRYAGAIN',
}

/** Converts an error of the cluster to an error reply. Use it only if the command has not been applied. */
export function errorOf({ code, message }: { readonly code: ErrorCode; readonly message: string }): ErrorReply {
  return new Refusal(`${codes[code] ?? 'REFUSED'} ${message}`)
}

const failures: Record<Exclude<Failure['failure'], 'rejected'>, ErrorReply> = {
  skipped: refusal('an earlier part of the command has failed'),
  wrongKind: wrongType,
  wrongEnd: refusal(
    'a list is not a stack while it has messages with priorities, keys, TTLs or failures, or until all nodes are upgraded: ' +
      'push at one end, and pop at the other',
  ),
  noKey: error('no such key'),
  noGroup: new ErrorReply('NOGROUP No such consumer group'),
  groupExists,
  idTooLow: error('The ID specified in XADD is equal or smaller than the target stream top item'),
  noIdsLeft: error('The stream has exhausted the last possible ID, unable to add more items'),
}

/** Throws the error reply for a failure. `others` overrides the default reply for some kinds of failure. */
export function succeeded<Success extends object>(
  result: Success | Failure,
  others: Partial<Record<Failure['failure'], ErrorReply>> = {},
): Success {
  if (!('failure' in result)) return result
  throw result.failure === 'rejected' ? errorOf(result) : (others[result.failure] ?? failures[result.failure])
}

export function hasFailed<Success extends object>(result: Success | Failure, ...kinds: Failure['failure'][]): boolean {
  return 'failure' in result && kinds.includes(result.failure)
}

/**
 * The most subscriptions, and the most queued commands, that a Redis connection may have during a critical memory
 * alarm.
 */
const CRITICAL_HELD_MAX = 64

export function memoryError(level: MemoryLevel, count: number, things: string): ErrorReply | undefined {
  if (level !== 'critical' || count <= CRITICAL_HELD_MAX) return undefined
  return new ErrorReply(
    `OOM the cluster is low on memory, so a connection may have only ${CRITICAL_HELD_MAX} ${things}`,
  )
}
