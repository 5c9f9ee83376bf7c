/** Principals and placeholders in the reference model. The random logs know only the claim `sub`. */
import type { UserRights } from '../../../wire/model/permissions/types.ts'
import type { ModelState, ModelUser } from './state.ts'

/** From machine version 10 on, these open sessions too. The last one lacks the claim. */
export const CUSTOMERS = ['bob sub=c', 'bob sub=y', 'eve sub=c', 'ann sub=y', 'bob #digest']

export function nameOf(principal: string | undefined): string {
  return principal?.split(' ')[0] ?? ''
}

export function isCustomer(principal: string): boolean {
  return principal !== nameOf(principal)
}

export function hasClaim({ rights, denied }: ModelUser): boolean {
  return /\.\{\{sub/.test(JSON.stringify([rights, denied]))
}

function changed<Lists extends UserRights>(lists: Lists, change: (pattern: string) => string | []): Lists {
  const entries = Object.entries(lists).map(([name, list]) => [name, Array.isArray(list) ? list.flatMap(change) : list])
  return Object.fromEntries(entries.filter(([, list]) => !Array.isArray(list) || list.length > 0))
}

/** The principal's user, with the placeholders filled in. */
export function userOf(model: ModelState, principal: string | undefined): ModelUser | undefined {
  const user = model.users.find(({ name }) => name === nameOf(principal))
  if (user === undefined || model.machineVersion < 10) return user
  const sub = principal!.split('sub=')[1]
  const fill = (otherwise: (pattern: string) => string | []) => (pattern: string) => {
    if (!pattern.includes('.{{sub}}')) return pattern.replace('{{{{', '{{')
    return sub === undefined ? otherwise(pattern) : pattern.replace('{{sub}}', sub)
  }
  const [granted, denied] = [fill(() => []), fill((pattern) => pattern.replace('{{sub}}', '*'))]
  return { ...user, rights: changed(user.rights, granted), denied: changed(user.denied, denied) }
}

/** The braces that were stored before machine version 10 stay literal. */
export function escapeBraces(model: ModelState): void {
  const escaped = (pattern: string) => pattern.replace('{{', '{{{{')
  for (const user of model.users)
    Object.assign(user, { rights: changed(user.rights, escaped), denied: changed(user.denied, escaped) })
}
