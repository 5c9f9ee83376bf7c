/** Turns the error codes of the cluster into errors. */
import { isErrorCode, MeshError, type Outcome } from '../../wire/errors.ts'
import { explainProblem } from '../../wire/model/name-checks.ts'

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
