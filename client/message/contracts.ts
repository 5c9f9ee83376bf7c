/**
 * Contracts: topics that say how they are used, and queues that need no client. Services and pages import the same file
 * of contracts, so this module imports nothing that a browser bundle would have to pay much for.
 */
import { MeshError } from '../../wire/errors.ts'
import { checkQueueName } from '../../wire/model/name-checks.ts'
import { isOptions, rejectUnknown } from '../base/options.ts'
import type { Body } from './message.ts'
import { checkSchema, type StandardSchema } from './schema.ts'
import { type EventTopic, type Topic, topic } from './topic.ts'

/** The schemas of a call's errors: for each `code`, that of its `data`. */
export type ErrorSchemas<Errors, ErrorsGiven = Errors> = {
  readonly [Code in keyof Errors]: StandardSchema<Errors[Code], Body>
} & { readonly [Code in keyof ErrorsGiven]: StandardSchema<Body, ErrorsGiven[Code]> }

/** An error that is a responder's answer, such as "out of stock". */
export interface AnswerError<Code extends string = string, Data = Body> extends Error {
  /** The name of the error in the call's contract. */
  readonly code: Code
  /** The details, which can be anything that a body can be, up to 64 KiB. */
  readonly data: Data
}

/** The contract of a call, created by `callTopic` or `streamedCallTopic`. `Errors` has the `data` of each `code`. */
export interface CallTopic<
  T = Body,
  Answer = Body,
  Errors = Body,
  Given = T,
  AnswerGiven = Answer,
  ErrorsGiven = Errors,
  Kind extends 'call' | 'streamed-call' = 'call',
> extends Topic<T, Given, Answer, AnswerGiven, Kind> {
  /**
   * Creates one of the contract's errors, for a handler to throw. Its message is by default the code. Throws
   * `Validation` if `data` is undefined, since only an error with `data` counts as an answer.
   */
  error<Code extends keyof ErrorsGiven & string>(code: Code, data: ErrorsGiven[Code], message?: string): Error
  /** Whether a call has failed with this error of the contract. If so, `error.cause.data` has that error's type. */
  isError<Code extends keyof Errors & string>(
    error: unknown,
    code: Code,
  ): error is MeshError & { readonly cause: AnswerError<Code, Errors[Code]> }
}

/** The contract of a queue, created by `queueContract`. Its type parameters are those of `Queue`. */
export interface QueueContract<
  T = Body,
  Given = T,
  Output = Body,
  Progress = Body,
  OutputGiven = Output,
  ProgressGiven = Progress,
> {
  /** Tells the contract of a queue from a topic. */
  readonly kind: 'queue'
  /** The name of the queue. */
  readonly name: string
  /** Validates each body when it is sent and when it arrives. */
  readonly schema?: StandardSchema<T, Given> | undefined
  /** Validates the result of a job when it is read. */
  readonly resultSchema?: StandardSchema<Output, OutputGiven> | undefined
  /** Validates the progress of a job when it is read. */
  readonly progressSchema?: StandardSchema<Progress, ProgressGiven> | undefined
}

/**
 * Creates the contract of an event: a topic that is published or broadcast, and never requested. Without a schema, only
 * TypeScript checks the type: `eventTopic<Order>('orders.created')`. Throws like `topic`.
 */
export function eventTopic<T = Body, Given = T>(name: string, schema?: StandardSchema<T, Given>): EventTopic<T, Given> {
  checkSchema('eventTopic', schema)
  return { ...topic(name, schema), kind: 'event' }
}

/**
 * Creates the contract of a call with one reply, for `request`, `requestAll` and `respond`. Without schemas, only
 * TypeScript checks the types: `callTopic<Ask, Price, { SoldOut: { left: number } }>('price.quote')`. Throws like `topic`.
 */
export function callTopic<
  T = Body,
  Answer = Body,
  Errors = Record<never, never>,
  Given = T,
  AnswerGiven = Answer,
  ErrorsGiven = Errors,
>(
  name: string,
  schemas?: {
    readonly request?: StandardSchema<T, Given> | undefined
    readonly reply?: StandardSchema<Answer, AnswerGiven> | undefined
    readonly errors?: ErrorSchemas<Errors, ErrorsGiven> | undefined
  },
): CallTopic<T, Answer, Errors, Given, AnswerGiven, ErrorsGiven> {
  checkSchemas('callTopic', schemas, ['request', 'reply'], ['errors'])
  return { ...topic(name, schemas?.request, schemas?.reply), ...errorsOf('callTopic', schemas?.errors), kind: 'call' }
}

/** Creates the contract of a call with a streamed reply, for `requestStream` and `respond`. The rest is as in `callTopic`. */
export function streamedCallTopic<
  T = Body,
  Chunk = Body,
  Errors = Record<never, never>,
  Given = T,
  ChunkGiven = Chunk,
  ErrorsGiven = Errors,
>(
  name: string,
  schemas?: {
    readonly request?: StandardSchema<T, Given> | undefined
    readonly chunk?: StandardSchema<Chunk, ChunkGiven> | undefined
    readonly errors?: ErrorSchemas<Errors, ErrorsGiven> | undefined
  },
): CallTopic<T, Chunk, Errors, Given, ChunkGiven, ErrorsGiven, 'streamed-call'> {
  checkSchemas('streamedCallTopic', schemas, ['request', 'chunk'], ['errors'])
  const errors = errorsOf('streamedCallTopic', schemas?.errors)
  return { ...topic(name, schemas?.request, schemas?.chunk), ...errors, kind: 'streamed-call' }
}

/**
 * Creates the contract of a queue, which `client.queue`, `tx.send`, flows and schedules accept in place of its name.
 * Without schemas, only TypeScript checks the types: `queueContract<Render, Report, number>('renders')`.
 *
 * Throws `Validation` for an invalid name, and for a schema without `~standard`.
 */
export function queueContract<
  T = Body,
  Output = Body,
  Progress = Body,
  Given = T,
  OutputGiven = Output,
  ProgressGiven = Progress,
>(
  name: string,
  schemas?: {
    readonly body?: StandardSchema<T, Given> | undefined
    readonly result?: StandardSchema<Output, OutputGiven> | undefined
    readonly progress?: StandardSchema<Progress, ProgressGiven> | undefined
  },
): QueueContract<T, Given, Output, Progress, OutputGiven, ProgressGiven> {
  checkQueueName(name)
  checkSchemas('queueContract', schemas, ['body', 'result', 'progress'])
  return {
    kind: 'queue',
    name,
    schema: schemas?.body,
    resultSchema: schemas?.result,
    progressSchema: schemas?.progress,
  }
}

export function isQueueContract(given: unknown): given is QueueContract {
  return (given as Partial<QueueContract> | null | undefined)?.kind === 'queue'
}

function checkSchemas(call: string, schemas: unknown, names: readonly string[], others: readonly string[] = []): void {
  const given = Object(schemas)
  if ('~standard' in given)
    throw new MeshError('Validation', `${call} takes its schemas by name, as in { ${names[0]}: schema }`)
  rejectUnknown(call, schemas, [...names, ...others], 'second')
  for (const name of names) checkSchema(`${name} of ${call}`, given[name])
}

function errorsOf(call: string, schemas: unknown): Pick<CallTopic, 'errorSchemas' | 'error' | 'isError'> {
  if (schemas === undefined) return { error, isError }
  if (!isOptions(schemas) || '~standard' in schemas)
    throw new MeshError('Validation', `errors of ${call} must be an object with a schema for each code`)
  if (Object.hasOwn(schemas, 'Validation'))
    throw new MeshError('Validation', `${call} cannot name the error 'Validation', which answers an invalid request`)
  for (const [code, schema] of Object.entries(schemas)) checkSchema(`the error '${code}' of ${call}`, schema ?? null)
  return { errorSchemas: schemas as Topic['errorSchemas'], error, isError }
}

function error(code: string, data: unknown, message = code): Error {
  if (data === undefined) throw new MeshError('Validation', `the error '${code}' needs data, such as {}`)
  return Object.assign(new Error(message), { code, data })
}

function isError<Code extends string>(
  failure: unknown,
  code: Code,
): failure is MeshError & { readonly cause: AnswerError<Code> } {
  if (!(failure instanceof MeshError) || failure.code !== 'Remote') return false
  const cause: Partial<AnswerError> = Object(failure.cause)
  return cause.code === code && cause.data !== undefined
}
