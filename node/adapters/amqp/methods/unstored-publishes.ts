/**
 * The publishes of a channel that reach no queue: requests, the replies of workers, and reports on jobs. In a transaction
 * they take effect at the commit, except for a job's progress.
 */
import { ForwardedDelivery, type RawClient } from '../../../../client/raw/index.ts'
import type { ChannelContext } from '../channel-context.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Content, Methods } from '../codec/types.ts'
import { asAmqpError } from '../errors.ts'
import {
  isFromWorker,
  isJobAddress,
  isRequestReplyAddress,
  type RequestQueues,
  readJobAddress,
} from '../mapping/request-names.ts'
import { Calls } from './calls.ts'
import type { Consumers } from './consumers.ts'
import { detached, type Publication, type Publisher } from './publisher.ts'
import type { ReplyAddress } from './reply-address.ts'
import type { AmqpTransaction } from './transaction.ts'
import { type ReplyStreams, WorkerReplies } from './worker-replies.ts'

export interface ChannelParts {
  readonly publisher: Publisher
  readonly consumers: Consumers
  readonly replyAddress: ReplyAddress
  readonly requestQueues: RequestQueues
  readonly hasRoom: () => boolean
}

const ignore = () => {}

export class UnstoredPublishes {
  readonly #context: ChannelContext
  readonly #parts: ChannelParts
  readonly #calls: Calls
  readonly #replies: WorkerReplies

  constructor(context: ChannelContext, raw: RawClient, streams: ReplyStreams, parts: ChannelParts) {
    this.#context = context
    this.#parts = parts
    this.#replies = new WorkerReplies(raw, streams, context.requestMemory)
    this.#calls = new Calls(context, raw, parts.replyAddress, {
      deliver: (queue, reply) => parts.consumers.deliverReply(queue, reply),
      publish: (queue, reply) => this.#publishReply(queue, reply),
      hasRoom: parts.hasRoom,
    })
  }

  takes(publish: Methods['basic.publish']): boolean {
    return isFromWorker(publish) || (publish.exchange === '' && this.#parts.requestQueues.has(publish.routingKey))
  }

  /** Throws AmqpError. A delayed chunk returns no promise, since closing its channel must not wait for its caller. */
  send(given: Publication, transaction: AmqpTransaction | undefined): undefined | Promise<void> {
    const publication = transaction === undefined ? given : detached(given)
    const { routingKey, mandatory } = publication.method
    const { publisher, requestQueues } = this.#parts
    if (isJobAddress(routingKey)) return this.#report(publication, transaction)
    let run: () => void
    if (isRequestReplyAddress(routingKey)) {
      const unread = mandatory ? () => publisher.return(publication) : ignore
      run = () => this.#replies.pass(publication, publisher.nextConfirm(), unread)
    } else {
      run = this.#calls.prepare(requestQueues.topicOf(routingKey), publication)
      publisher.nextConfirm()()
    }
    if (transaction === undefined) run()
    else transaction.defer(publication, 'after', run)
    return undefined
  }

  close(): void {
    this.#calls.close()
  }

  #report(publication: Publication, transaction: AmqpTransaction | undefined): undefined | Promise<void> {
    const { publisher, consumers } = this.#parts
    const { routingKey } = publication.method
    const tag = readJobAddress(routingKey)
    const job = consumers.unacknowledged.get(tag) ?? transaction?.settledWith(tag)
    if (!(job instanceof ForwardedDelivery))
      throw new AmqpError(406, `unknown delivery tag in '${routingKey}': it must name an unsettled job of this channel`)
    let sending: Promise<void> | undefined
    if (publication.properties.type === 'progress') sending = consumers.reports.progress(job, publication)
    else if (transaction === undefined) consumers.reports.keep(job, publication)
    else transaction.defer(publication, 'before', () => consumers.reports.keep(job, publication))
    const confirm = publisher.nextConfirm()
    return sending === undefined ? void confirm() : sending.then(confirm)
  }

  /** A worker that passes a request on with its `reply_to` has the next responder answer the first caller. */
  async #publishReply(queue: string, reply: Content): Promise<boolean> {
    const { publisher } = this.#parts
    try {
      const publication = publisher.prepareReply(queue, reply)
      if (!isRequestReplyAddress(queue)) return await publisher.sendReply(publication)
      this.#replies.pass(publication, ignore, ignore)
    } catch (error) {
      this.#context.fail(asAmqpError(error) as AmqpError)
    }
    return true
  }
}
