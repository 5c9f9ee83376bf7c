/** Replies with headers or a content type. */
import type { Headers } from '../../wire/message/message.ts'
import { rejectUnknown } from '../base/options.ts'

/** Options of `reply`. */
export interface ReplyOptions {
  /** Metadata beside the body, which the requester finds in the reply's `headers`. */
  // biome-ignore lint/suspicious/noExplicitAny: the same type as in messages
  readonly headers?: Readonly<Record<string, any>>
  /** The MIME type of a body that is bytes, as in `publish`. */
  readonly contentType?: string
}

/** A reply with its options. Create it with `reply`. */
export class Reply {
  /** The body of the reply. */
  readonly body: unknown
  /** See `ReplyOptions`. */
  readonly headers: Headers | undefined
  /** See `ReplyOptions`. */
  readonly contentType: string | undefined

  constructor(body: unknown, { headers, contentType }: ReplyOptions) {
    this.body = body
    this.headers = headers
    this.contentType = contentType
  }
}

/**
 * Creates a reply with options, for the handler of `respond` to return: `return reply(price, { headers: { currency:
 * 'EUR' } })`. Without options the handler can return the body alone. Throws `Validation` for an unknown option.
 */
export function reply(body?: unknown, options?: ReplyOptions): Reply {
  rejectUnknown('reply', options, ['headers', 'contentType'], 'second')
  return new Reply(body, options || {})
}
