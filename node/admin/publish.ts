/**
 * The HTTP route that publishes a message, for clients without an SDK, such as curl:
 *
 *     curl --json '{ "order": 1 }' http://127.0.0.1:7101/publish/orders.created
 *
 * The response is sent once a majority has the message on disk: 200 with its `id`. The `outcome` of an error says
 * whether the message may have been stored. A message that reaches no queue or stream is refused, unless the query has
 * `requireQueue=false`.
 *
 * | Content-Type | Body of the message |
 * |---|---|
 * | `application/json`, `…+json` | the value, or bytes with the content type if parsing would lose digits |
 * | `text/…`, and the default type of `curl -d` | a string |
 * | any other, or none | bytes, with the content type |
 *
 * `Meshmq-Header-NAME` sets the message header `name`. `traceparent` and `tracestate` are forwarded unchanged.
 *
 * Any web page can send such a request to loopback, so the page's origin must be allowed, as for WebSockets.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { type ErrorCode, MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import type { User } from '../auth/access.ts'
import { sendJson, sendMeshError } from './answers.ts'
import { readContent, readHeaders, readName } from './message.ts'
import type { BodyBudget } from './request-body.ts'

export interface MessagePublisher {
  /**
   * Publishes a message, and resolves when a majority has it on disk. Rejects with MeshError. Sending may wait a long
   * time while the node is not ready. So `check` is called right before sending, and throws if the caller has lost the
   * permission meanwhile.
   */
  publish(
    topic: string,
    body: unknown,
    options: {
      readonly headers: Readonly<Record<string, string>>
      readonly contentType?: string
      readonly requireQueue: boolean
    },
    check: () => void,
    user: User,
  ): Promise<{ readonly id: string }>
  /** Whether pages of this origin may connect. */
  accepts(origin: string, host: string | undefined, hasIdentity: boolean): boolean
  /** Counts a message that was rejected before it was sent to the cluster. */
  countRefused(code: ErrorCode): void
}

const PATH = '/publish/'

export function isPublishPath(path: string): boolean {
  return path.startsWith(PATH)
}

/** Serves `POST /publish/TOPIC`. `check` throws MeshError if the caller may not publish on the topic. */
export async function publishMessage(
  publisher: MessagePublisher,
  budget: BodyBudget,
  user: User,
  check: (topic: string) => void,
  url: URL,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  let isSent = false
  try {
    const { origin, host } = request.headers
    if (origin !== undefined && !publisher.accepts(origin, host, user.identity !== undefined)) {
      throw new MeshError('Unauthorized', 'web pages of this origin may not publish')
    }
    const topic = readTopic(url.pathname.slice(PATH.length))
    check(topic)
    const requireQueue = readRequireQueue(url.searchParams)
    const { id } = await budget.withBody(request, limits.messageBytesMax, async (bytes) => {
      const body = await readContent(request.headers, bytes)
      const type = request.headers['content-type']
      const contentType = body instanceof Uint8Array && type ? { contentType: type } : {}
      const options = { headers: readHeaders(request.headers), ...contentType, requireQueue }
      const beforeSending = () => {
        check(topic)
        isSent = true
      }
      return await publisher.publish(topic, body, options, beforeSending, user)
    })
    sendJson(response, 200, { id })
  } catch (error) {
    if (!(error instanceof MeshError)) throw error
    // Count the rejections that the cluster never saw. Those include invalid names and sizes, which the SDK rejects
    // before it sends the message.
    if (!isSent || error.code === 'Validation' || error.code === 'PayloadTooLarge') publisher.countRefused(error.code)
    sendMeshError(response, error)
  }
}

function readTopic(text: string): string {
  if (text.includes('/')) {
    throw new MeshError('Validation', `a topic is words joined by dots: /publish/${text.replaceAll('/', '.')}`)
  }
  return readName(text, 'topic')
}

function readRequireQueue(query: URLSearchParams): boolean {
  const value = query.get('requireQueue') ?? 'true'
  if (value !== 'true' && value !== 'false') throw new MeshError('Validation', 'requireQueue must be true or false')
  return value === 'true'
}
