/** Validates replies with the second schema of a topic, at the responder and again at the requester. */
import { MeshError } from '../../wire/errors.ts'
import type { Clock } from '../base/clock.ts'
import type { Message } from '../message/message.ts'
import type { RequestReplyMessage } from '../message/request-reply-message.ts'
import { awaitValidation, type StandardSchema, validateOutgoing } from '../message/schema.ts'
import { chunkOf, isStreamed, iteratorOf, Reply, type RequestHandler } from './reply.ts'

/** Wraps a responder's handler, so that an invalid reply or chunk fails the request and is not sent. */
export function withValidAnswer(handler: RequestHandler, schema: StandardSchema): RequestHandler {
  return async (request) => {
    const check = async (answer: unknown) => {
      const body = answer instanceof Reply ? answer.body : answer
      const result = await validateOutgoing(schema, body, `the reply to '${request.topic}'`)
      if (result?.error !== undefined) throw result.error
      return answer
    }
    const answer = await handler(request)
    return isStreamed(answer) ? checkEach(answer, (chunk) => check(chunkOf(chunk))) : await check(answer)
  }
}

/**
 * Passes each item of `source` through `check`, and ends `source` if that rejects. An async generator would not do,
 * since its `return` waits for a pending `next`.
 */
export function checkEach<T>(
  source: AsyncIterable<T>,
  check: (item: T) => Promise<T>,
): AsyncIterableIterator<T> & AsyncDisposable {
  const iterator = iteratorOf(source)
  const checked: AsyncIterableIterator<T> & AsyncDisposable = {
    async next() {
      const step = await iterator.next()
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
 * Validates a reply with the schema, and resolves with the reply. An asynchronous validator may run until the request's
 * deadline. An error has the outcome `applied`, because the responder has already handled the request.
 */
export async function validAnswer(
  replying: Promise<Message>,
  schema: StandardSchema,
  clock: Clock,
  timeoutMs: number,
  signal: AbortSignal | undefined,
): Promise<Message> {
  const deadlineMs = clock.now() + timeoutMs
  const answer = (await replying) as RequestReplyMessage
  try {
    const validating = answer.validate(schema, `the reply to '${answer.topic}'`)?.then(() => ({ value: answer }))
    if (validating !== undefined) await awaitValidation(validating, clock, deadlineMs - clock.now(), signal)
    if (answer.problem !== undefined) throw answer.problem
    return answer
  } catch (error) {
    const { code, message, cause } = error as MeshError
    throw new MeshError(code, message, { outcome: 'applied', cause })
  }
}
