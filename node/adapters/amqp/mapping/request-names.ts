/** The queue names that store nothing: request queues, and the addresses for replies and for reports on jobs. */
import { topicMatches } from '../../../../wire/model/topic-match.ts'
import type { Namespace } from '../../../../wire/model/virtual-host.ts'
import type { PublicFacts } from '../../shared/session-view.ts'
import { AmqpError } from '../codec/errors.ts'
import type { Methods } from '../codec/types.ts'
import { named } from '../errors.ts'

const REQUEST = 'amq.request.'
const REPLY = 'amq.reply.'
const JOB = 'amq.job.'
/** A token has no such character. */
const BEFORE_NODE = '@'

export class RequestQueues {
  readonly #host: Namespace
  readonly #patterns: readonly string[]
  readonly #publicFacts: Pick<PublicFacts, 'kindOf'>

  /** `patterns` is the option `amqp.requests`. They apply to full names. */
  constructor(host: Namespace, patterns: readonly string[], publicFacts: Pick<PublicFacts, 'kindOf'>) {
    this.#host = host
    this.#patterns = patterns
    this.#publicFacts = publicFacts
  }

  has(queue: string): boolean {
    if (queue.startsWith('amq.')) return queue.startsWith(REQUEST)
    if (this.#patterns.length === 0 || queue === '') return false
    const name = this.#host.fullName(queue)
    return this.#patterns.some((pattern) => topicMatches(pattern, name))
  }

  /** Returns the topic of a request queue. Throws like `checkUnused`. */
  topicOf(queue: string): string {
    this.checkUnused(queue)
    return this.#host.fullName(queue.startsWith(REQUEST) ? queue.slice(REQUEST.length) : queue)
  }

  /** Throws AmqpError 406 if a queue or stream that stores messages has the name of this request queue. */
  checkUnused(queue: string): void {
    const kind = this.#publicFacts.kindOf(this.#host.fullName(queue))
    if (kind === undefined) return
    const advice = queue.startsWith(REQUEST)
      ? 'delete it'
      : 'delete it, or take its name out of the option amqp.requests'
    throw new AmqpError(
      406,
      `${named(this.#host, 'queue', queue)} stands for requests, but a ${kind} has that name: ${advice}`,
    )
  }

  /** Like `topicOf`, but the words `*` and `#` after `amq.request.` stay wildcards. */
  patternOf(queue: string): string {
    const topic = this.topicOf(queue)
    if (!queue.startsWith(REQUEST)) return topic
    const pattern = topic.replaceAll(/(?<=^|\.)%2[A3](?=\.|$)/g, decodeURIComponent)
    // The topic `PREFIX` alone belongs to the virtual host `/`.
    return pattern.replace(/^([^.]+)((?:\.#)+)$/, this.#host.prefix === undefined ? '$&' : '$1.*$2')
  }
}

export interface ReplyTarget {
  readonly token: string
  /** For a stream, the node that has delivered the request. Only that node can pass the chunks on. */
  readonly node: string | undefined
}

export function replyAddressOf({ token, node }: ReplyTarget): string {
  return node === undefined ? `${REPLY}${token}` : `${REPLY}${token}${BEFORE_NODE}${node}`
}

/** Whether a publish is a worker's reply, or its report on a job. */
export function isFromWorker({ exchange, routingKey }: Methods['basic.publish']): boolean {
  return exchange === '' && (isRequestReplyAddress(routingKey) || isJobAddress(routingKey))
}

export function isRequestReplyAddress(queue: string): boolean {
  return queue.startsWith(REPLY)
}

export function readReplyAddress(address: string): ReplyTarget {
  const [token = '', node] = address.slice(REPLY.length).split(BEFORE_NODE, 2)
  return { token, node }
}

export function isJobAddress(queue: string): boolean {
  return queue.startsWith(JOB)
}

/** Returns the delivery tag in a job's address, or NaN. */
export function readJobAddress(address: string): number {
  const tag = address.slice(JOB.length)
  return /^\d+$/.test(tag) ? Number(tag) : Number.NaN
}
