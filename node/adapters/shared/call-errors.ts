/** Describes a failed call for the clients of other protocols, which get it as JSON. */
import type { MeshError } from '../../../wire/errors.ts'
import { withBigIntsAsNumbers } from './json.ts'

type Thrown = Error & { readonly code?: unknown; readonly data?: unknown }

/** Only a responder's own error has a `cause`. */
export function errorFieldsOf({ code, message, outcome, cause }: MeshError): object {
  const thrown = code === 'Remote' ? (cause as Thrown | undefined) : undefined
  const { name, code: own, data } = thrown ?? {}
  const fields = thrown && { name, message: thrown.message, code: own, data: withBigIntsAsNumbers(data) }
  return { code, message, outcome, cause: fields }
}
