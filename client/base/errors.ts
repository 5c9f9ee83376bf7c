/** Turns the error codes of the cluster into errors. */
import { isErrorCode, MeshError, type Outcome } from '../../wire/errors.ts'
import { explainProblem } from '../../wire/model/name-checks.ts'

/** The error for a call whose arguments the protocol cannot carry, such as an object with more than 65,535 keys. */
export function unencodable(what: string, cause: unknown): MeshError {
  return new MeshError('Validation', `${what}: an argument is too large, or cannot be encoded`, { cause })
}

/** Makes an error from a code of the cluster. A code that only a newer cluster knows becomes Protocol. */
export function meshErrorOf(
  code: string,
  message: string | undefined,
  options: { outcome?: Outcome; cause?: unknown } = {},
): MeshError {
  if (code === 'Validation' || code === 'NotFound') return new MeshError(code, explainProblem(message ?? code), options)
  if (isErrorCode(code)) return new MeshError(code, message ?? code, options)
  return new MeshError('Protocol', `${code}: ${message ?? 'a code that this client does not know'}`, options)
}
