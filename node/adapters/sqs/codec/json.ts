/** The JSON protocol of SQS. */
import { isObject, parseJson } from '../../../../wire/guards.ts'
import { AwsError, invalidParameter } from './errors.ts'
import { type Fields, fromBase64, type Shape, structure, toBase64 } from './shapes.ts'

export const JSON_TYPE = 'application/x-amz-json-1.0'

/** The maximum number of JSON values in a request. A batch of ten messages with ten attributes each has about 400. */
const VALUES_MAX = 10_000

/** Unknown fields are ignored, since newer clients may send some. */
export function readJson(body: string, fields: Fields): unknown {
  if (body.length > VALUES_MAX && hasTooManyValues(body)) {
    throw new AwsError('SerializationException', `The request has more than ${VALUES_MAX} values.`)
  }
  const value = parseJson(body || '{}')
  if (value === undefined) throw new AwsError('SerializationException', 'The body of the request is not JSON.')
  return read(value, structure(fields), 'the request')
}

/** Counts without parsing, since parsing and checking millions of small values would block the node for seconds. */
function hasTooManyValues(json: string): boolean {
  let values = 0
  let isInString = false
  for (let i = 0; i < json.length && values <= VALUES_MAX; i++) {
    const character = json[i]
    if (character === '"') isInString = !isInString
    else if (character === '\\') i++
    else if (!isInString && (character === ',' || character === '[' || character === '{')) values++
  }
  return values > VALUES_MAX
}

function read(value: unknown, shape: Shape, name: string): unknown {
  const result = convert(value, shape, name)
  if (result === undefined) throw invalidParameter(`The value of ${name} is not of the type ${shape.kind}.`)
  return result
}

function convert(value: unknown, shape: Shape, name: string): unknown {
  switch (shape.kind) {
    case 'text':
      return typeof value === 'string' ? value : undefined
    case 'integer':
      return Number.isSafeInteger(value) ? value : undefined
    case 'flag':
      return typeof value === 'boolean' ? value : undefined
    case 'bytes':
      return typeof value === 'string' ? fromBase64(value) : undefined
    case 'list':
      return Array.isArray(value) ? value.map((item) => read(item, shape.item, name)) : undefined
    case 'map':
      if (!isObject(value)) return undefined
      return new Map(Object.entries(value).map(([key, item]) => [key, read(item, shape.item, name)]))
    case 'structure': {
      if (!isObject(value)) return undefined
      const values: Record<string, unknown> = {}
      for (const field in shape.fields) {
        const given = value[field]
        if (given !== undefined && given !== null) values[field] = read(given, shape.fields[field]!, field)
      }
      return values
    }
  }
}

export function writeJson(values: object, fields: Fields): string {
  return JSON.stringify(plain(values, structure(fields)))
}

function plain(value: unknown, shape: Shape): unknown {
  switch (shape.kind) {
    case 'bytes':
      return toBase64(value as Uint8Array)
    case 'list':
      return (value as unknown[]).map((item) => plain(item, shape.item))
    case 'map':
      return Object.fromEntries(
        Array.from(value as Map<string, unknown>, ([key, item]) => [key, plain(item, shape.item)]),
      )
    case 'structure': {
      const values: Record<string, unknown> = {}
      for (const name in shape.fields) {
        const field = (value as Readonly<Record<string, unknown>>)[name]
        if (field !== undefined) values[name] = plain(field, shape.fields[name]!)
      }
      return values
    }
    default:
      return value
  }
}

/** The errors whose type in a JSON response differs from their name in Amazon's API reference. */
const jsonTypes: Readonly<Record<string, string>> = {
  InvalidParameterValue: 'InvalidParameterValueException',
  MissingParameter: 'MissingRequiredParameterException',
}

export function jsonError({ type, message }: AwsError): string {
  return JSON.stringify({ __type: `com.amazonaws.sqs#${jsonTypes[type] ?? type}`, message })
}
