/** Responses of the query protocol. No request has XML, so the adapter parses none. */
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

const forbiddenCharacters = new RegExp(FORBIDDEN_CHARACTERS, 'gu')

const entities: Readonly<Record<string, string>> = {
  '&': '&amp;',
  '<': '&lt;',
  '>': '&gt;',
  "'": '&apos;',
  '"': '&quot;',
  // An XML parser would turn a literal carriage return into a line feed.
  '\r': '&#xD;',
}

/** `fields` is undefined for an operation without a result. */
export function writeXml(
  service: keyof typeof namespaces,
  action: string,
  values: object,
  fields: Fields | undefined,
  requestId: string,
): string {
  const result = fields === undefined ? '' : elementsOf(`${action}Result`, values, structure(fields))
  const metadata = element('ResponseMetadata', textElement('RequestId', requestId))
  return document(service, `${action}Response`, result + metadata)
}

export function xmlError(service: keyof typeof namespaces, error: AwsError, requestId: string): string {
  const message = textElement('Message', error.message)
  if (error.type === 'UnknownOperationException') return document(service, error.type, message)
  const details = [
    textElement('Type', error.isSendersFault ? 'Sender' : 'Receiver'),
    textElement('Code', error.codeIn(service)),
    message,
    service === 'sqs' ? element('Detail', '') : '',
  ]
  return document(service, 'ErrorResponse', element('Error', details.join('')) + textElement('RequestId', requestId))
}

function document(service: keyof typeof namespaces, root: string, content: string): string {
  return `<?xml version="1.0"?><${root} xmlns="${namespaces[service]}">${content}</${root}>`
}

/** Encodes a value as an XML element called `name`. A flattened list or map becomes one such element for each item. */
function elementsOf(name: string, value: unknown, shape: Shape): string {
  switch (shape.kind) {
    case 'bytes':
      return element(name, toBase64(value as Uint8Array))
    case 'list': {
      const isFlattened = shape.flattened !== undefined
      const items = (value as unknown[]).map((item) => elementsOf(isFlattened ? name : 'member', item, shape.item))
      return isFlattened ? items.join('') : element(name, items.join(''))
    }
    case 'map': {
      const isFlattened = shape.flattened !== undefined
      const entries = Array.from(value as Map<string, unknown>, ([key, item]) => {
        const content = textElement(shape.key, key) + elementsOf(shape.value, item, shape.item)
        return element(isFlattened ? name : 'entry', content)
      })
      return isFlattened ? entries.join('') : element(name, entries.join(''))
    }
    case 'structure': {
      const members = Object.entries(shape.fields).map(([field, member]) => {
        const item = (value as Readonly<Record<string, unknown>>)[field]
        return item === undefined ? '' : elementsOf(queryName(field, member), item, member)
      })
      return element(name, members.join(''))
    }
    default:
      return textElement(name, String(value))
  }
}

function textElement(name: string, text: string): string {
  const escaped = text.replace(/[&<>'"\r]/g, (character) => entities[character]!)
  return element(name, escaped.replace(forbiddenCharacters, '\ufffd'))
}

function element(name: string, content: string): string {
  return content === '' ? `<${name}/>` : `<${name}>${content}</${name}>`
}
