/**
 * Encodes responses of the query protocol as JSON, for clients that accept no XML. They have the same structure as the
 * XML responses, with null for each absent field.
 */
import type { AwsError } from './errors.ts'
import { type Fields, type Shape, structure, toBase64 } from './shapes.ts'

export const QUERY_JSON_TYPE = 'application/json'

/** The result fields that Amazon names differently when it answers a request of the query protocol in JSON. */
const fieldNames: Readonly<Record<string, string>> = { Messages: 'messages', QueueUrls: 'queueUrls' }

/** Many HTTP libraries list JSON among other types by default, although their programs expect XML. */
export function acceptsOnlyJson(accept = ''): boolean {
  return /^application\/json\s*(;[^,]*)?$/i.test(accept)
}

/** `fields` is undefined for an operation without a result. */
export function writeQueryJson(action: string, values: object, fields: Fields | undefined, requestId: string): string {
  return JSON.stringify({
    [`${action}Response`]: {
      ...(fields && { [`${action}Result`]: plain(values, structure(fields)) }),
      ResponseMetadata: { RequestId: requestId },
    },
  })
}

export function queryJsonError(service: Parameters<AwsError['codeIn']>[0], error: AwsError, requestId: string): string {
  const Type = error.isSendersFault ? 'Sender' : 'Receiver'
  return JSON.stringify({ Error: { Code: error.codeIn(service), Message: error.message, Type }, RequestId: requestId })
}

function plain(value: unknown, shape: Shape): unknown {
  if (value === undefined) return null
  switch (shape.kind) {
    case 'bytes':
      return toBase64(value as Uint8Array)
    case 'list':
      return (value as unknown[]).map((item) => plain(item, shape.item))
    case 'map': {
      const entries = Array.from(value as Map<string, unknown>, ([key, item]) => [key, plain(item, shape.item)])
      // In JSON responses of the query protocol, SNS writes a map as an object, and SQS as an array of pairs such as
      // `{ Name, Value }`. `flattened` tells them apart, because only the maps of SQS set it.
      if (shape.flattened === undefined) return Object.fromEntries(entries)
      return entries.map(([key, item]) => ({ [shape.key]: key, [shape.value]: item }))
    }
    case 'structure':
      return Object.fromEntries(
        Object.entries(shape.fields).map(([name, member]) => [
          fieldNames[name] ?? name,
          plain((value as Readonly<Record<string, unknown>>)[name], member),
        ]),
      )
    default:
      return value
  }
}
