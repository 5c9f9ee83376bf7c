/** The function `reply`, with which a responder's handler adds headers or a content type to its reply. */
import type { Headers } from '../../wire/message/message.ts'
import { shareClass } from '../../wire/shared-class.ts'
import { rejectUnknown } from '../base/options.ts'
import type { Message } from '../message/message.ts'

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

/** The handler of `respond`. It returns the body of the reply, or a `reply` with that body, or a promise of either. */
export type RequestHandler<Ask = unknown, Answer = unknown> = (
  request: Message<Ask>,
) => Answer | Reply<Answer> | Promise<Answer | Reply<Answer>>
