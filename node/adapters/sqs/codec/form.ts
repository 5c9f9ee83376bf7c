/** Requests of the query protocol: forms whose names are paths, such as `Attribute.1.Name`. */
import { AwsError, invalidParameter } from './errors.ts'
import { type Fields, fromBase64, queryName, type Shape, structure } from './shapes.ts'

/** The maximum number of parameters in a request. A batch of ten messages with ten attributes each has about 400. */
const PARAMETERS_MAX = 2_000
const DEPTH_MAX = 12

/** A node in the tree of dotted parameter names. For example, `Attribute.1.Name` is a path of three nodes. */
export interface Form {
  value?: string
  readonly children: Map<string, Form>
}

export function parseForm(encoded: string): Form {
  const pairs = encoded.split('&', PARAMETERS_MAX + 1)
  if (pairs.length > PARAMETERS_MAX) throw malformed(`The request has more than ${PARAMETERS_MAX} parameters.`)
  const root: Form = { children: new Map() }
  for (const pair of pairs) {
    const equals = pair.includes('=') ? pair.indexOf('=') : pair.length
    let node = root
    for (const part of decoded(pair.slice(0, equals)).split('.', DEPTH_MAX)) {
      const child = node.children.get(part) ?? { children: new Map() }
      node.children.set(part, child)
      node = child
    }
    node.value = decoded(pair.slice(equals + 1))
  }
  return root
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part.replaceAll('+', ' '))
  } catch {
    throw malformed('A parameter is not percent-encoded UTF-8.')
  }
}

function malformed(message: string): AwsError {
  return new AwsError('MalformedQueryString', message)
}

export function readForm(form: Form, fields: Fields): unknown {
  return read(form, structure(fields), '')
}

function read(form: Form, shape: Shape, name: string): unknown {
  switch (shape.kind) {
    case 'list':
      return itemsOf(form, shape.flattened === undefined ? 'member' : undefined).map((item) =>
        read(item, shape.item, name),
      )
    case 'map':
      return new Map(
        itemsOf(form, shape.flattened === undefined ? 'entry' : undefined).map(({ children }) => {
          const key = children.get(shape.key)?.value
          if (key === undefined) throw invalidParameter(`An entry of ${name} has no ${shape.key}.`)
          // Some clients omit the value parameter of a map entry if it is empty, so a missing value is read as empty.
          return [key, read(children.get(shape.value) ?? { children: new Map() }, shape.item, name)]
        }),
      )
    case 'structure': {
      const values: Record<string, unknown> = {}
      for (const [field, member] of Object.entries(shape.fields)) {
        const child = form.children.get(queryName(field, member))
        if (child !== undefined) values[field] = read(child, member, field)
      }
      return values
    }
    default: {
      const value = scalarOf(form.value ?? '', shape.kind)
      if (value === undefined) throw invalidParameter(`The value of ${name} is not of the type ${shape.kind}.`)
      return value
    }
  }
}

/**
 * Returns the items of a list or map, sorted by their numbers, such as the 1 in `Attribute.1.Name`. A client that sends
 * only one item may omit the number.
 */
function itemsOf(form: Form, wrapper: string | undefined): Form[] {
  const parent = wrapper === undefined ? form : form.children.get(wrapper)
  if (parent === undefined) return []
  const numbered = [...parent.children].filter(([name]) => /^\d+$/.test(name))
  if (numbered.length === 0) return parent.value || parent.children.size > 0 ? [parent] : []
  return numbered.sort(([a], [b]) => Number(a) - Number(b)).map(([, item]) => item)
}

function scalarOf(value: string, kind: 'text' | 'integer' | 'flag' | 'bytes'): unknown {
  if (kind === 'integer') return /^-?\d{1,15}$/.test(value) ? Number(value) : undefined
  if (kind === 'flag') return /^(true|false)$/i.test(value) ? value.toLowerCase() === 'true' : undefined
  return kind === 'bytes' ? fromBase64(value) : value
}
