/** The HTTP status of a call that has failed. */
import type { MeshError } from '../../wire/errors.ts'
import { statusOf } from '../admin/index.ts'

/** Whether the error is a service's answer, such as "out of stock". */
export function isAnswer({ code, cause }: MeshError): boolean {
  return code === 'Remote' && cause instanceof Error && 'code' in cause && 'data' in cause
}

export function statusOfCall(error: MeshError): number {
  if (isAnswer(error)) return 422
  return error.code === 'Unauthorized' ? 401 : statusOf(error.code)
}
