/** Who may use a queue in the reference model: its owner, and those with a permission. */
import type { FinePermission } from '../../../wire/model/permissions/types.ts'
import { has } from './permissions.ts'
import { userOf } from './principals.ts'
import type { ModelSession, ModelState } from './state.ts'

export type Actor = ModelSession | Pick<ModelSession, 'user'>

export function owns(model: ModelState, session: Actor, name: string): boolean {
  const owner = model.queueNamed(name)?.owner
  return (
    userOf(model, session.user) !== undefined && ('id' in session ? owner === session : owner?.user === session.user)
  )
}

export function mayUse(model: ModelState, session: Actor, permission: FinePermission, name: string): boolean {
  const readsStream = model.machineVersion >= 7 && permission === 'read' && model.queueNamed(name)?.group !== undefined
  return (owns(model, session, name) && !readsStream) || has(model, session, permission, name)
}
