/** The column type for the metadata of users and virtual hosts, which is stored as JSON. */
import { type Column, converted, text } from './columns.ts'
import { ensure } from './format.ts'

export function metadataColumn<T>(isValid: (value: unknown) => boolean): Column<T> {
  return converted<string, T>(text, JSON.stringify, (stored) => {
    const value = parsed(stored)
    ensure(isValid(value), 'the metadata of a user or virtual host is malformed')
    return value as T
  })
}

function parsed(json: string): unknown {
  try {
    return JSON.parse(json)
  } catch {
    return undefined
  }
}
