/** An error that the other end is told with a reply code of AMQP 0-9-1. */
import { replyCodes } from './specification.ts'

/** The longest text that a close has room for. */
const TEXT_BYTES_MAX = 255

export type ReplyCode = keyof typeof replyCodes

/**
 * A channel throws it, or the codec does for malformed bytes. The connection then closes the channel, or itself if the
 * code is one of a hard error.
 */
export class AmqpError extends Error {
  override readonly name = 'AmqpError'
  readonly code: ReplyCode

  /** `text` tells the cause. The name of the code is put in front of it when it is sent. */
  constructor(code: ReplyCode, text: string, options?: ErrorOptions) {
    super(text, options)
    this.code = code
  }

  /** Whether the whole connection has to be closed. */
  get isHard(): boolean {
    return replyCodes[this.code].isHard
  }

  /** What a close tells the client, as RabbitMQ writes it: `NOT_FOUND - no queue 'orders' in vhost '/'`. */
  get replyText(): string {
    const text = `${replyCodes[this.code].name} - ${this.message}`
    if (text.length * 3 <= TEXT_BYTES_MAX) return text
    // The cut may be in the middle of a character.
    return Buffer.from(text)
      .subarray(0, TEXT_BYTES_MAX)
      .toString()
      .replace(/\ufffd$/, '')
  }
}
