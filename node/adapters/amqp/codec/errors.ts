/** An error that is sent to the client with an AMQP 0-9-1 reply code. */
import { replyCodes } from './specification.ts'

/** The maximum length of the reply text in a close method. */
const TEXT_BYTES_MAX = 255

export type ReplyCode = keyof typeof replyCodes

/**
 * Thrown by a channel, or by the codec for malformed bytes. A soft error closes the channel, and a hard error closes
 * the connection.
 */
export class AmqpError extends Error {
  override readonly name = 'AmqpError'
  readonly code: ReplyCode

  /** `text` gives the cause. The reply text prefixes it with the name of the code. */
  constructor(code: ReplyCode, text: string, options?: ErrorOptions) {
    super(text, options)
    this.code = code
  }

  /** Whether the whole connection has to be closed. */
  get isHard(): boolean {
    return replyCodes[this.code].isHard
  }

  /** The text in RabbitMQ's format: `NOT_FOUND - no queue 'orders' in vhost '/'`. */
  get replyText(): string {
    const text = `${replyCodes[this.code].name} - ${this.message}`
    if (text.length * 3 <= TEXT_BYTES_MAX) return text
    // Truncating the reply text may split a UTF-8 character, whose remainder is then removed.
    return Buffer.from(text)
      .subarray(0, TEXT_BYTES_MAX)
      .toString()
      .replace(/\ufffd$/, '')
  }
}
