/** Validates and encodes the messages that an application publishes, requests or replies with. */
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { encodeMessage, type Headers, type MessageProperties } from '../../wire/message/message.ts'
import { checkText } from '../../wire/model/name-checks.ts'
import { isMap } from '../base/option-values.ts'
import { defined, isOptions } from '../base/options.ts'
import { type Trace, withTrace } from '../tracing/trace-context.ts'

/**
 * Encodes a message, and adds the current trace context unless its headers already have one. Throws MeshError
 * PayloadTooLarge, or Validation with the path of a value that cannot be encoded (`body.items[3].done is a function`).
 */
export function encodeChecked(
  body: unknown,
  options: MessageProperties | undefined,
  trace?: Trace,
  bytesMax: number = limits.messageBytesMax,
): Uint8Array {
  const properties = options || trace ? pickProperties(options || {}, trace) : undefined
  if (properties?.contentType !== undefined) checkTyped(body, properties.contentType)
  const message = encodeMessage(body, properties, bytesMax)
  checkSize(message, bytesMax)
  return message
}

export function encodeRequestOrReply(body: unknown, options: MessageProperties | undefined, trace?: Trace): Uint8Array {
  return encodeChecked(body, options, trace, limits.smallMessageBytesMax)
}

export function checkSize({ length }: Uint8Array, bytesMax: number = limits.messageBytesMax): void {
  if (length <= bytesMax) return
  throw new MeshError('PayloadTooLarge', `the message has ${length} bytes, above the limit of ${bytesMax}`)
}

/** Picks the options that are encoded with the body. Returns undefined if there are none. */
function pickProperties(options: MessageProperties, trace: Trace | undefined): MessageProperties | undefined {
  const given = options.headers ? checkedFields(options.headers) : undefined
  const all = trace === undefined ? given : withTrace(given, trace)
  const headers = all && defined(all)
  const correlationId = options.correlationId ?? undefined
  const replyTo = options.replyTo ?? undefined
  const contentType = options.contentType ?? undefined
  if (headers === undefined && correlationId === undefined && replyTo === undefined && contentType === undefined) {
    return undefined
  }
  return {
    // A node's journal finds the id fastest if it is the first property.
    ...(correlationId === undefined ? {} : { correlationId }),
    ...(headers === undefined ? {} : { headers }),
    ...(replyTo === undefined ? {} : { replyTo }),
    ...(contentType === undefined ? {} : { contentType }),
  }
}

/** Only a body of bytes may have a `contentType`. Other bodies arrive as the value that was sent. */
function checkTyped(body: unknown, contentType: string): void {
  checkText('contentType', contentType)
  if (body instanceof Uint8Array) return
  throw new MeshError(
    'Validation',
    'contentType is for bodies of bytes (Uint8Array, Buffer); leave it out for others, which arrive as the same value',
  )
}

function checkedFields(headers: Headers): Headers {
  const fields = isMap(headers) ? Object.fromEntries(headers) : headers
  if (!isOptions(fields))
    throw new MeshError('Validation', 'options.headers must be an object with a value for each name')
  return fields
}
