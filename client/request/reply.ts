/** What a responder's handler may return, and the function `reply`, with which it adds headers or a content type. */
import { MeshError } from '../../wire/errors.ts'
import type { Headers } from '../../wire/message/message.ts'
import { shareClass } from '../../wire/shared-class.ts'
import { rejectUnknown } from '../base/options.ts'
import { encodeRequestOrReply } from '../message/encode.ts'
import type { RequestMessage } from '../message/message.ts'
import { RequestReplyMessage } from '../message/request-reply-message.ts'

/** Options of `reply`. */
export interface ReplyOptions {
  /** Metadata beside the body, which the requester finds in the reply's `headers`. */
  // biome-ignore lint/suspicious/noExplicitAny: the same type as in messages
  readonly headers?: Readonly<Record<string, any>> | undefined
  /** The MIME type of a body that is bytes, as in `publish`. */
  readonly contentType?: string | undefined
}

/** A reply with its options. Create it with `reply`. */
export class Reply<T = unknown> {
  /** The body of the reply. */
  readonly body: T
  /** Metadata beside the body, which the requester finds in the reply's `headers`. */
  readonly headers: Headers | undefined
  /** The MIME type of the body, if that is bytes. */
  readonly contentType: string | undefined

  constructor(body: T, { headers, contentType }: ReplyOptions) {
    this.body = body
    this.headers = headers
    this.contentType = contentType
  }
}
shareClass(Reply, 'Reply')

/**
 * Creates a reply with options, for the handler of `respond` to return: `return reply(price, { headers: { currency:
 * 'EUR' } })`. Without options the handler can return the body alone. Throws `Validation` for an unknown option.
 */
export function reply<T = unknown>(body?: T, options?: ReplyOptions): Reply<T> {
  rejectUnknown('reply', options, ['headers', 'contentType'], 'second')
  return new Reply(body as T, options || {})
}

/** What a handler answers with: the body of the reply or a `reply` with that body, or an async iterable of those. */
export type RequestAnswer<Answer = unknown> = Answer | Reply<Answer> | AsyncIterable<Answer | Reply<Answer>>

/**
 * The handler of `respond`. It returns its answer or a promise of it. To stream a reply, it is an async generator, which
 * the `Kind` of a `callTopic` does not allow.
 */
export type RequestHandler<
  Ask = unknown,
  Answer = unknown,
  Kind = 'call' | 'streamed-call',
> = 'streamed-call' extends Kind
  ? (request: RequestMessage<Ask>) => RequestAnswer<Answer> | Promise<RequestAnswer<Answer>>
  : (request: RequestMessage<Ask>) => Answer | Reply<Answer> | Promise<Answer | Reply<Answer>>

/** What an adapter's handler returns to free its slot. The reply is sent by the request's token. */
export const repliedElsewhere = Symbol('replied elsewhere')

/** A chunk that an adapter has encoded. */
export class EncodedAnswer {
  readonly bytes: Uint8Array

  constructor(bytes: Uint8Array) {
    this.bytes = bytes
  }
}

/** Encodes a reply, or a chunk of one. Throws MeshError Validation or PayloadTooLarge. */
export function encodeAnswer(answer: unknown, correlationId: string | undefined): Uint8Array {
  if (answer instanceof EncodedAnswer) return answer.bytes
  if (!(answer instanceof Reply))
    return encodeRequestOrReply(answer, correlationId === undefined ? undefined : { correlationId })
  if (isStreamed(answer.body)) {
    discard(answer.body)
    throw new MeshError(
      'Validation',
      'reply takes no stream: return the stream itself, or yield a reply for each chunk',
    )
  }
  return encodeRequestOrReply(answer.body, { headers: answer.headers, contentType: answer.contentType, correlationId })
}

/** A chunk of another stream is passed on with its own body and headers. */
export function chunkOf(yielded: unknown): unknown {
  if (!(yielded instanceof RequestReplyMessage)) return yielded
  const { contentType, headers } = yielded
  const body = contentType === undefined ? yielded.body : yielded.raw
  return new Reply(body, { contentType, headers: Object.keys(headers).length === 0 ? undefined : headers })
}

/** Ends a stream that nobody will read. */
export function discard(source: AsyncIterable<unknown>): void {
  Promise.resolve(iteratorOf(source).return?.()).catch(() => {})
}

export function isStreamed(answer: unknown): answer is AsyncIterable<unknown> {
  return typeof answer === 'object' && answer !== null && Symbol.asyncIterator in answer
}

/**
 * Returns an iterator whose `return` ends the source at once. The own iterators of Node's streams and of web streams
 * would wait for a pending `next`, and Node's do nothing before their first one.
 */
export function iteratorOf<T>(source: AsyncIterable<T>): AsyncIterator<T> {
  const stream = source as {
    on?(event: 'error', listener: () => void): unknown
    destroy?(): unknown
    getReader?(): { read(): Promise<unknown>; cancel(): unknown }
  }
  const ending = (next: () => Promise<unknown>, end: () => unknown): AsyncIterator<T> => ({
    next: next as AsyncIterator<T>['next'],
    async return() {
      await end()
      return { done: true, value: undefined }
    },
  })
  const reader = stream.getReader?.()
  if (reader !== undefined)
    return ending(
      () => reader.read(),
      () => reader.cancel(),
    )
  // The iterator listens for errors only while it is being read. Any other error would end the process.
  if (stream.destroy !== undefined) stream.on?.('error', () => {})
  const iterator = source[Symbol.asyncIterator]()
  return stream.destroy === undefined
    ? iterator
    : ending(
        () => iterator.next(),
        () => stream.destroy!(),
      )
}
