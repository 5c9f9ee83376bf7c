/** What the operations of SQS and SNS have in common: their form, their context, and checks of parameters. */
import type { RawClient } from '../../../client/raw/index.ts'
import { namesAfter } from '../../../wire/collections/first-sorted.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { SessionView } from '../shared/session-view.ts'
import { AwsError, invalidParameter, missingParameter, quoted } from './codec/errors.ts'
import type { Fields, Values } from './codec/shapes.ts'
import type { SqsOptions } from './options.ts'

/** The account id in the URLs and ARNs that the adapter returns. Those in requests may have any account id. */
export const ACCOUNT = '000000000000'

export interface Call {
  readonly host: AdapterHost<SqsOptions>
  /** An SDK client with the permissions of the caller. All requests with the same access key share it. */
  readonly client: RawClient
  /** A read-only view of this node's replica, limited by the caller's permissions. */
  readonly view: SessionView
  /** The name of the caller's user. Empty if the cluster needs no authentication. */
  readonly user: string
  /** The AWS region that the request's signature names, or the default region. It appears in the returned ARNs. */
  readonly region: string
  /** The start of queue URLs: scheme and host. */
  readonly baseUrl: string
  readonly path: string
  /** The header `X-Amzn-Trace-Id`. */
  readonly traceHeader: string | undefined
  /** Aborts when the caller is gone, or the node stops. */
  readonly signal: AbortSignal
  /**
   * A callback that the handler may set. It runs before the response is written; `isSent` is false if the node lacks
   * the memory to send the response.
   */
  beforeResponse?: (isSent: boolean) => Promise<void> | undefined
}

export interface Operation {
  readonly input: Fields
  /** Undefined if the operation has no result. */
  readonly output?: Fields
  /**
   * By default, an operation first waits for the local replica to catch up. Set this to skip the wait if the cluster
   * itself validates the operation's command.
   */
  readonly skipsCatchUp?: true
  handle(call: Call, input: never): Promise<unknown> | unknown
}

/** Lets TypeScript infer the handler's types from the shapes. */
export function operation<Input extends Fields, Output extends Fields>(definition: {
  readonly input: Input
  readonly output?: Output
  readonly skipsCatchUp?: true
  handle(call: Call, input: Values<Input>): Promise<Values<Output>> | Promise<void> | Values<Output>
}): Operation {
  return definition
}

export function unsupported(action: string, reason: string): Operation {
  return {
    input: {},
    skipsCatchUp: true,
    handle() {
      throw new AwsError('UnsupportedOperation', `meshmq does not support ${action}: ${reason}.`)
    },
  }
}

export function required<T>(name: string, value: T | undefined): T {
  if (value === undefined || value === '') throw missingParameter(name)
  return value
}

export function inRange<T extends number | undefined>(name: string, value: T, min: number, max: number): T {
  if (value === undefined || (value >= min && value <= max)) return value
  throw invalidParameter(`Value ${value} for parameter ${name} is invalid. It must be from ${min} to ${max}.`)
}

/** Checks a message group id, a deduplication id or a receive request id. */
export function checkedId<T extends string | undefined>(name: string, value: T): T {
  if (value === undefined || /^[\x21-\x7e]{1,128}$/.test(value)) return value
  const rule = 'It must have 1 to 128 ASCII letters, digits and punctuation marks.'
  throw invalidParameter(`Value ${quoted(value)} for parameter ${name} is invalid. ${rule}`)
}

/** Returns up to `most` of the sorted names that follow `token`. `next` is the token for the following page. */
export function pageOf(names: string[], token: string | undefined, most: number): { names: string[]; next?: string } {
  const after = Buffer.from(token ?? '', 'base64url').toString()
  if (Buffer.from(after).toString('base64url') !== (token ?? '')) throw invalidParameter('The NextToken is invalid.')
  const rest = namesAfter(names, after, most + 1)
  if (rest.length <= most) return { names: rest }
  return { names: rest.slice(0, most), next: Buffer.from(rest[most - 1]!).toString('base64url') }
}
