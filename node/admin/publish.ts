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
import { mayLoseDigits } from '../../wire/values/json-digits.ts'
import { JsonEncoder } from '../../wire/values/json-encoder.ts'
import type { User } from '../auth/access.ts'
import { systemClock } from '../base/clock.ts'
import { nextTurn, TimeSlice } from '../base/time-slice.ts'
import { sendJson, sendMeshError } from './answers.ts'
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
const HEADER_PREFIX = 'meshmq-header-'
const TRACE_HEADERS = ['traceparent', 'tracestate']
/**
 * A JSON body up to this length is read with JSON.parse, which is faster but blocks the event loop. A longer one is
 * converted in time slices.
 */
const PARSED_CHARS_MAX = 64 * 1024
const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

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
  try {
    return decodeURIComponent(text)
  } catch {
    throw new MeshError('Validation', 'the topic has a % that begins no encoded character')
  }
}

function readRequireQueue(query: URLSearchParams): boolean {
  const value = query.get('requireQueue') ?? 'true'
  if (value !== 'true' && value !== 'false') throw new MeshError('Validation', 'requireQueue must be true or false')
  return value === 'true'
}

async function readContent(headers: IncomingMessage['headers'], bytes: Buffer): Promise<unknown> {
  const { 'content-type': type = '', 'content-encoding': encoding = 'identity' } = headers
  if (encoding !== 'identity') throw new MeshError('Validation', `the body must not be encoded as ${encoding}`)
  const [media = ''] = type.toLowerCase().split(';', 1)
  const isJson = /^application\/(?:[^/]+\+)?json$/.test(media.trim())
  const isText = /^text\/|^application\/x-www-form-urlencoded$/.test(media.trim())
  const unchanged = new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
  if (!isJson && !isText) return unchanged
  const charset = /;\s*charset\s*=\s*"?([^\s;"]+)/i.exec(type)?.[1] ?? 'utf-8'
  if (!/^(?:utf-?8|us-ascii)$/i.test(charset))
    throw new MeshError('Validation', `the text must be UTF-8, not ${charset}`)
  const text = readText(bytes)
  if (text === undefined) throw new MeshError('Validation', 'the text is not valid UTF-8')
  if (!isJson) return text
  try {
    const value: unknown = text.length <= PARSED_CHARS_MAX ? JSON.parse(text) : await encodeInSteps(text)
    return mayLoseDigits(text) ? unchanged : value
  } catch (error) {
    if (error instanceof MeshError) throw error
    throw new MeshError('Validation', `the body is not valid JSON: ${(error as Error).message}`)
  }
}

async function encodeInSteps(json: string): Promise<unknown> {
  const encoder = new JsonEncoder(json, limits.messageBytesMax)
  const slice = new TimeSlice(systemClock)
  for (;;) {
    const value = encoder.step()
    if (value !== undefined) return value
    if (!slice.isOver) continue
    await nextTurn(systemClock)
    slice.begin()
  }
}

function readHeaders(given: IncomingMessage['headers']): Record<string, string> {
  const headers: Record<string, string> = {}
  for (const [name, value] of Object.entries(given)) {
    const key = name.startsWith(HEADER_PREFIX) ? name.slice(HEADER_PREFIX.length) : name
    if (key === name && !TRACE_HEADERS.includes(name)) continue
    // Node decodes header bytes as Latin-1. Recover the bytes, so that a UTF-8 value is read correctly.
    const bytes = Buffer.from(String(value), 'latin1')
    headers[key] = readText(bytes) ?? String(value)
  }
  return headers
}

function readText(bytes: Uint8Array): string | undefined {
  try {
    return utf8.decode(bytes)
  } catch {
    return undefined
  }
}
