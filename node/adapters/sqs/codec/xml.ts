/** Responses of the query protocol. No request has XML, so the adapter parses none. */
import XmlBuilder from 'fast-xml-builder'
import type { AwsError } from './errors.ts'
import { type Fields, queryName, type Shape, structure, toBase64 } from './shapes.ts'

export const XML_TYPE = 'text/xml'

const namespaces = {
  sqs: 'http://queue.amazonaws.com/doc/2012-11-05/',
  sns: 'http://sns.amazonaws.com/doc/2010-03-31/',
  sts: 'https://sts.amazonaws.com/doc/2011-06-15/',
} as const

/** The characters that XML cannot have, even escaped. SQS refuses them in messages. */
export const FORBIDDEN_CHARACTERS = /[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/u

const builder = new XmlBuilder({ ignoreAttributes: false, suppressEmptyNode: true })

/** `fields` is undefined for an operation without a result. */
export function writeXml(
  service: keyof typeof namespaces,
  action: string,
  values: object,
  fields: Fields | undefined,
  requestId: string,
): string {
  return document(service, `${action}Response`, {
    ...(fields && { [`${action}Result`]: elementOf(values, structure(fields)) }),
    ResponseMetadata: { RequestId: requestId },
  })
}

export function xmlError(service: keyof typeof namespaces, error: AwsError, requestId: string): string {
  if (error.type === 'UnknownOperationException') return document(service, error.type, { Message: error.message })
  const Type = error.isSendersFault ? 'Sender' : 'Receiver'
  const details = {
    Type,
    Code: error.codeIn(service),
    Message: error.message,
    ...(service === 'sqs' && { Detail: '' }),
  }
  return document(service, 'ErrorResponse', { Error: details, RequestId: requestId })
}

function document(service: keyof typeof namespaces, root: string, content: object): string {
  const xml: string = builder.build({ [root]: { '@_xmlns': namespaces[service], ...content } })
  // A reader turns a literal carriage return into a line feed.
  const readable = xml.replaceAll('\r', '&#xD;').replace(new RegExp(FORBIDDEN_CHARACTERS, 'gu'), '\ufffd')
  return `<?xml version="1.0"?>${readable}`
}

function elementOf(value: unknown, shape: Shape): unknown {
  switch (shape.kind) {
    case 'bytes':
      return toBase64(value as Uint8Array)
    case 'list': {
      const items = (value as unknown[]).map((item) => elementOf(item, shape.item))
      return shape.flattened === undefined ? { member: items } : items
    }
    case 'map': {
      const entries = Array.from(value as Map<string, unknown>, ([key, item]) => {
        return { [shape.key]: key, [shape.value]: elementOf(item, shape.item) }
      })
      return shape.flattened === undefined ? { entry: entries } : entries
    }
    case 'structure': {
      const element: Record<string, unknown> = {}
      for (const [name, member] of Object.entries(shape.fields)) {
        const field = (value as Readonly<Record<string, unknown>>)[name]
        if (field !== undefined) element[queryName(name, member)] = elementOf(field, member)
      }
      return element
    }
    default:
      return String(value)
  }
}
