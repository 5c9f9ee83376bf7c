/** The settings of the SQS adapter. */
import type { AdapterOptions } from '../../config/options.ts'

/** The node option `sqs`. */
export interface SqsOptions extends AdapterOptions {
  /**
   * The start of the queue URLs that the node returns, such as `https://sqs.example.com`. Set it behind a proxy that
   * changes the scheme or the `Host` header. Default: the scheme and host of each request.
   */
  readonly url?: string | undefined
  /**
   * Whether the envelopes of standard SNS topics are signed, which costs one RSA signature for each published message.
   * Default: true.
   */
  readonly signEnvelopes?: boolean | undefined
  /**
   * States that the volumes of all nodes are encrypted. Only then may queues and topics have the attributes for
   * encryption, since meshmq encrypts nothing itself. Default: false.
   */
  readonly encryptedVolumes?: boolean | undefined
}
