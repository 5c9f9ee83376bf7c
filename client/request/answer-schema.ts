/** Validates replies, chunks and errors with the schemas of a topic, at the responder and again at the requester. */
import { MeshError } from '../../wire/errors.ts'
import type { Clock } from '../base/clock.ts'
import type { AnswerError } from '../message/contracts.ts'
import type { Message } from '../message/message.ts'
import type { RequestReplyMessage } from '../message/request-reply-message.ts'
import { awaitValidation, type ValidationResult, validateBody, validateOutgoing } from '../message/schema.ts'
import type { Topic } from '../message/topic.ts'
import { chunkOf, isStreamed, iteratorOf, Reply, type RequestHandler } from './reply.ts'

export function checksAnswers({ answerSchema, errorSchemas }: Topic): boolean {
  return answerSchema !== undefined || errorSchemas !== undefined
}

/** Wraps a responder's handler, so that an invalid reply, chunk or error fails the request and is not sent. */
export function withValidAnswer(handler: RequestHandler, topic: Topic): RequestHandler {
  const { answerSchema } = topic
  return async (request) => {
    const check = async (answer: unknown) => {
      const body = answer instanceof Reply ? answer.body : answer
      const result = answerSchema && (await validateOutgoing(answerSchema, body, `the reply to '${request.topic}'`))
      if (result?.error !== undefined) throw result.error
      return answer
    }
    const fail = async (thrown: unknown): Promise<never> => {
      throw (await validateError(topic, thrown))?.error ?? thrown
    }
    let answer: unknown
    try {
      answer = await handler(request)
    } catch (thrown) {
      return await fail(thrown)
    }
    return isStreamed(answer) ? checkEach(answer, (chunk) => check(chunkOf(chunk)), fail) : await check(answer)
  }
}

/**
 * Passes each item of `source` through `check`, and ends `source` if that rejects. An error of `source` goes through
 * `fail`. An async generator would not do, since its `return` waits for a pending `next`.
 */
export function checkEach<T>(
  source: AsyncIterable<T>,
  check: (item: T) => Promise<T>,
  fail: (error: unknown) => Promise<never>,
): AsyncIterableIterator<T> & AsyncDisposable {
  const iterator = iteratorOf(source)
  const checked: AsyncIterableIterator<T> & AsyncDisposable = {
    async next() {
      const step = await Promise.resolve(iterator.next()).catch(fail)
      if (step.done) return step
      try {
        return { done: false, value: await check(step.value) }
      } catch (error) {
        await iterator.return?.()
        throw error
      }
    },
    return: async () => (await iterator.return?.()) ?? { done: true, value: undefined },
    [Symbol.asyncIterator]: () => checked,
    [Symbol.asyncDispose]: async () => void (await iterator.return?.()),
  }
  return checked
}

/**
 * Validates a reply or an error with the topic's schemas, and settles like `replying` if it is valid. An asynchronous
 * validator may run until the request's deadline. An error of the validation has the outcome `applied`, because the
 * responder has already handled the request.
 */
export async function validAnswer(
  replying: Promise<Message>,
  topic: Topic,
  clock: Clock,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<Message> {
  const deadlineMs = clock.now() + timeoutMs
  let answer: RequestReplyMessage
  try {
    answer = (await replying) as RequestReplyMessage
  } catch (error) {
    return await failValidly(error, topic, clock, deadlineMs - clock.now(), signal)
  }
  if (topic.answerSchema === undefined) return answer
  try {
    const validation = answer.validate(topic.answerSchema, `the reply to '${answer.topic}'`)
    const validating = validation?.then(() => ({ value: answer }))
    if (validating !== undefined) await awaitValidation(validating, clock, deadlineMs - clock.now(), signal)
    if (answer.problem !== undefined) throw answer.problem
    return answer
  } catch (error) {
    throw applied(error as MeshError)
  }
}

/** Rejects with the error of a call. If the topic names that error, its `data` becomes the output of its schema. */
export async function failValidly(
  error: unknown,
  topic: Topic,
  clock: Clock,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<never> {
  const cause = error instanceof MeshError && error.code === 'Remote' ? error.cause : undefined
  const validation = validateError(topic, cause)
  if (validation === undefined) throw error
  try {
    if (validation instanceof Promise) await awaitValidation(validation, clock, timeoutMs, signal)
    const result = await validation
    if (result.error !== undefined) throw result.error
    Object.assign(cause as AnswerError, { data: result.value })
  } catch (problem) {
    throw applied(problem as MeshError)
  }
  throw error
}

/** Returns undefined unless the topic names the error. One without `data` is a failure, whatever its code. */
function validateError(
  { name, errorSchemas }: Topic,
  thrown: unknown,
): ValidationResult | Promise<ValidationResult> | undefined {
  if (errorSchemas === undefined) return undefined
  const { code, data }: Partial<AnswerError> = Object(thrown)
  if (typeof code !== 'string' || data === undefined || !Object.hasOwn(errorSchemas, code)) return undefined
  return validateBody(errorSchemas[code]!, data, `the error '${code}' of '${name}'`, 'data')
}

function applied({ code, message, cause }: MeshError): MeshError {
  return new MeshError(code, message, { outcome: 'applied', cause })
}
