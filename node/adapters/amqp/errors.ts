/**
 * Maps the cluster's errors to RabbitMQ's codes and texts. Applications compare the codes, and users search for the
 * texts.
 */

import { MeshError } from '../../../wire/errors.ts'
import type { Namespace } from '../../../wire/model/virtual-host.ts'
import { textOf } from '../shared/login.ts'
import { AmqpError, type ReplyCode } from './codec/errors.ts'

/** Formats a name as RabbitMQ's error texts do: `queue 'orders' in vhost '/'`. */
export function named(host: Namespace, what: 'queue' | 'exchange', name: string): string {
  return `${what} '${name}' in vhost '${host.name}'`
}

export function notFound(host: Namespace, what: 'queue' | 'exchange', name: string): AmqpError {
  return new AmqpError(404, `no ${named(host, what, name)}`)
}

export function locked(host: Namespace, queue: string): AmqpError {
  const reason = 'it belongs to another connection, or one of the two declarations is not exclusive'
  return new AmqpError(405, `cannot obtain exclusive access to locked ${named(host, 'queue', queue)}: ${reason}`)
}

export function notForStreams(host: Namespace, what: string, queue: string): AmqpError {
  return new AmqpError(540, `${what} not supported by stream ${named(host, 'queue', queue)}`)
}

export function reserved(what: 'queue' | 'exchange', name: string): AmqpError {
  return new AmqpError(403, `${what} name '${name}' contains reserved prefix 'amq.*'`)
}

/** The values `received` and `current` must be formatted as RabbitMQ shows them, with quotes. */
export function inequivalent(argument: string, what: string, received: string, current: string): AmqpError {
  return new AmqpError(
    406,
    `inequivalent arg '${argument}' for ${what}: received ${received} but current is ${current}`,
  )
}

const codes: { readonly [code in MeshError['code']]?: ReplyCode } = {
  Forbidden: 403,
  Unauthorized: 403,
  NotFound: 404,
  PayloadTooLarge: 406,
  Validation: 406,
  Precondition: 406,
  LimitExceeded: 406,
  QueueFull: 406,
  DiskFull: 506,
  Overloaded: 506,
  // The code 320 makes the client reconnect, to another node or after the cluster has recovered.
  Closed: 320,
  Connection: 320,
  Draining: 320,
  NoQuorum: 320,
  SessionLost: 320,
  Timeout: 320,
}

export function asAmqpError(error: unknown): unknown {
  if (!(error instanceof MeshError)) return error
  return new AmqpError(codes[error.code] ?? 541, textOf(error), { cause: error })
}

/** The code under which the metrics count a message that the adapter has rejected. */
export function errorCodeOf(error: unknown): MeshError['code'] {
  if (error instanceof MeshError) return error.code
  const code = error instanceof AmqpError && error.code
  return code === 403 ? 'Forbidden' : code === 404 ? 'NotFound' : 'Validation'
}

export function hasCode(error: unknown, code: MeshError['code']): error is MeshError {
  return error instanceof MeshError && error.code === code
}

/** Whether the cluster has spared an object of another protocol. RabbitMQ has no text for that, so the cluster's stays. */
export function isForeign({ message }: MeshError): boolean {
  return message.includes("' belongs to another protocol: ")
}

/** For most commands, any other `Precondition` can only mean that the queue is exclusive to another connection. */
export function ofQueue(host: Namespace, error: unknown, queue: string): unknown {
  if (queue === '' || hasCode(error, 'NotFound')) return notFound(host, 'queue', queue)
  return hasCode(error, 'Precondition') && !isForeign(error) ? locked(host, queue) : error
}
