/** The column type for the metadata of users and virtual hosts, which is stored as JSON. */
import { parseJson } from '../../../wire/guards.ts'
import { type Column, converted, text } from './columns.ts'
import { ensure } from './format/errors.ts'

export function metadataColumn<T>(isValid: (value: unknown) => boolean): Column<T> {
  return converted<string, T>(text, JSON.stringify, (stored) => {
    const value = parseJson(stored)
    ensure(isValid(value), 'the metadata of a user or virtual host is malformed')
    return value as T
  })
}
