/** Turns the error codes of the cluster into errors. */
import { isErrorCode, MeshError, type Outcome } from '../../wire/errors.ts'

/** Makes an error from a code of the cluster. A code that only a newer cluster knows becomes Protocol. */
export function meshErrorOf(
  code: string,
  message: string | undefined,
  options: { outcome?: Outcome; cause?: unknown } = {},
): MeshError {
  if (isErrorCode(code)) return new MeshError(code, message ?? code, options)
  return new MeshError('Protocol', `${code}: ${message ?? 'a code that this client does not know'}`, options)
}
