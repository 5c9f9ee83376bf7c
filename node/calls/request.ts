/** `POST /request/TOPIC` calls a service. The response is its reply, or a line of JSON for each chunk of its stream. */
import { RawClient } from '../../client/raw/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { WINDOW_BYTES } from '../../wire/frames/requests.ts'
import { limits } from '../../wire/limits.ts'
import { encodeMessage } from '../../wire/message/message.ts'
import { checkTopic } from '../../wire/model/name-checks.ts'
import { convertMessage } from '../adapters/shared/body.ts'
import { isJsonType, otherCharsetOf, readContent } from '../admin/index.ts'
import { callerJsonOf } from '../auth/caller.ts'
import type { Call } from './call.ts'
import { isAnswer } from './errors.ts'
import { lineOf, responseOf } from './replies.ts'
import { numberIn, propertiesOf, type Route, type RouteContext } from './route.ts'

const TIMEOUT_MS = 30_000

export const requestRoute: Route = { method: 'POST', names: ['topic'], parameters: ['timeoutMs'], serve }

async function serve({ call, names: [topic = ''], withClient, hold, submitted }: RouteContext): Promise<void> {
  const { bodies, request, user } = call.exchange
  checkTopic(topic)
  const timeoutMs = Math.min(numberIn(call, 'timeoutMs') ?? TIMEOUT_MS, limits.delayMsMax)
  if (timeoutMs === 0) throw new MeshError('Validation', 'timeoutMs must be above 0')
  const properties = propertiesOf(call)
  const bytesMax = limits.smallMessageBytesMax
  const message = await bodies.withBody(request, bytesMax, async (body) => encodeMessage(body, properties, bytesMax))
  hold(message.length)
  try {
    await withClient(async (client) => {
      // The logins of many subjects may share the client.
      const sent = [topic, message, timeoutMs, call.signal, callerJsonOf(user)] as const
      const raw = RawClient.of(client)
      submitted()
      if (call.wantsLines) return await sendChunks(call, raw.requestStream(...sent))
      const { body, headers } = responseOf(await raw.request(...sent))
      call.check()
      call.send(200, body, headers)
    })
  } catch (error) {
    if (error instanceof MeshError && error.code === 'Remote' && !isAnswer(error)) await checkJson(call, message, error)
    throw error
  }
}

async function sendChunks(call: Call, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const chunk of chunks) await call.sendLine(lineOf(chunk), WINDOW_BYTES)
  call.endLines({ end: true })
}

/** The node does not parse a request on its way. After a failure it does, since malformed JSON is the caller's fault. */
async function checkJson({ exchange }: Call, message: Uint8Array, { outcome }: MeshError): Promise<void> {
  const { headers } = exchange.request
  const type = headers['content-type'] ?? ''
  // A responder reads other charsets too, which `readContent` refuses.
  if (!isJsonType(type) || otherCharsetOf(type) !== undefined) return
  await readContent(headers, convertMessage(message).body).catch((error: MeshError) => {
    throw new MeshError(error.code, error.message, { outcome })
  })
}
