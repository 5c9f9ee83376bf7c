/** Why a node has refused a login, for programs that react to the cause. HTTP's answer 401 has these fields. */
import { MeshError } from '../../errors.ts'

export interface LoginRefusal {
  readonly reason?: 'no-credentials' | 'expired' | 'several-users' | undefined
  /** For `several-users`: all users that trust the identity. */
  readonly users?: readonly string[]
}

export class RefusedLogin extends MeshError {
  readonly refusal: LoginRefusal

  constructor(message: string, refusal: LoginRefusal) {
    super('Unauthorized', message)
    this.refusal = refusal
  }
}
