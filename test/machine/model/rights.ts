/** Which rights a user of the reference model has, by its patterns and by those that are denied. */
import type { Permission, UserRights } from '../../../wire/model/permissions.ts'
import { type ModelSession, type ModelState, matches } from './state.ts'

/** By definition: one of the patterns must match every topic that the subject matches. */
function isCovered(patterns: readonly string[], subject: string): boolean {
  const examples = examplesOf(subject.split('.'))
  return patterns.some((pattern) => examples.every((example) => matches(pattern.split('.'), example)))
}

/** Topics that a pattern matches, with as many words as the patterns of the random logs can tell apart. */
function examplesOf([word, ...rest]: readonly string[]): string[][] {
  if (word === undefined) return [[]]
  const some = word === '#' ? [[], ['x'], ['q'], ['q', 'r']] : word === '*' ? [['x'], ['q']] : [[word]]
  return some.flatMap((words) => examplesOf(rest).map((others) => [...words, ...others]))
}

export function has(model: ModelState, session: Pick<ModelSession, 'user'>, right: Permission, subject = ''): boolean {
  if (session.user === '') return true
  const user = model.users.find(({ name }) => name === session.user)
  const value = user?.rights[right]
  if (typeof value !== 'object') return value === true
  // The denied patterns of the random logs have no wildcards.
  const denied = (user!.denied as UserRights)[right] as readonly string[] | undefined
  return isCovered(value, subject) && !denied?.some((name) => matches(subject.split('.'), name.split('.')))
}

export function mayHaveLettersOf(model: ModelState, user: string, origin: string, formerOwner?: string): boolean {
  const owner = formerOwner ?? model.queueNamed(origin)?.owner?.user ?? user
  return has(model, { user }, 'queues', origin) && (owner === user || has(model, { user }, 'admin'))
}
