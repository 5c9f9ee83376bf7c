/** Why a node has refused a login, for programs that react to the cause. HTTP's answer 401 has these fields. */
import { MeshError } from '../../errors.ts'

export interface LoginRefusal {
  readonly reason?: 'no-credentials' | 'expired' | 'several-users' | undefined
  /** For `several-users`: all users that trust the identity. */
  readonly users?: readonly string[]
}

const refusals = new WeakMap<Error, LoginRefusal>()

export function refusedLogin(message: string, refusal: LoginRefusal): MeshError {
  const error = new MeshError('Unauthorized', message)
  refusals.set(error, refusal)
  return error
}

export function refusalOf(error: Error): LoginRefusal | undefined {
  return refusals.get(error)
}
