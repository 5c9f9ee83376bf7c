/** The return value of a responder's handler whose answer is more than a body. */
import type { Headers } from '../../wire/message/message.ts'
import { refuseUnknown } from '../base/options.ts'

export interface ReplyOptions {
  /** The requester finds these in `headers` of the reply. */
  // biome-ignore lint/suspicious/noExplicitAny: the same type as in messages
  readonly headers?: Readonly<Record<string, any>>
  /** The MIME type of a body that is bytes, as in `publish`. */
  readonly contentType?: string
}

/** Made by `reply`. */
export class Reply {
  readonly body: unknown
  readonly headers: Headers | undefined
  readonly contentType: string | undefined

  constructor(body: unknown, { headers, contentType }: ReplyOptions) {
    this.body = body
    this.headers = headers
    this.contentType = contentType
  }
}

/**
 * Makes an answer with headers, which the handler of `respond` returns: `return reply(price, { headers: { currency:
 * 'EUR' } })`. Without options the handler may return the body alone. Throws MeshError Validation for options that a
 * reply does not have.
 */
export function reply(body?: unknown, options?: ReplyOptions): Reply {
  refuseUnknown('reply', options, ['headers', 'contentType'], 'second')
  return new Reply(body, options || {})
}
