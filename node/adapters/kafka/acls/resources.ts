/** Converts between the resources of Kafka's ACLs and the patterns of permissions. */
import { decodeName, encodeName } from '../../../../wire/model/name-escape.ts'
import { topicProblem } from '../../../../wire/model/names.ts'
import { groupNameOf } from '../groups/commands.ts'
import { streamNameOf } from '../topics/names.ts'

/** The value with which a filter matches every resource type, pattern type or permission type. */
export const ANY = 1
export const ResourceType = { topic: 2, group: 3, transactionalId: 5 } as const
const PatternType = { match: 2, literal: 3, prefixed: 4 } as const
const WILDCARD = '*'

export interface Resource {
  readonly resourceType: number
  readonly resourceName: string
  readonly patternType: number
}

/** Returns the pattern that matches the same names as a topic or group resource, or undefined if there is none. */
export function patternOf({ resourceType, resourceName: name, patternType }: Resource): string | undefined {
  const nameOf = resourceType === ResourceType.topic ? streamNameOf : groupNameOf
  if (patternType === PatternType.literal) return name === WILDCARD ? '#' : nameOf(name)
  const stem = name.replace(/\.$/, '')
  // Refuse a prefix that needs escaping: after escaping, it may no longer be a prefix of the same names.
  if (patternType !== PatternType.prefixed || nameOf(stem) !== stem || stem.includes('%')) return undefined
  return stem === name ? `${stem}*` : `${stem}.*.#`
}

/**
 * Converts a permission pattern to the ACL resources of this type that together match the same names. The result is
 * empty if ACLs cannot express the pattern.
 */
export function resourcesOf(resourceType: number, pattern: string): Resource[] {
  const literal = (resourceName: string) => ({ resourceType, resourceName, patternType: PatternType.literal })
  const prefixed = (resourceName: string) => ({ resourceType, resourceName, patternType: PatternType.prefixed })
  if (pattern === '#') return [literal(WILDCARD)]
  const [, stem = '', tail = ''] = /^([^*#]*?)(\*|\.\*\.#|\.#)?$/.exec(pattern) ?? []
  const name = decodeName(stem)
  if (topicProblem(stem) !== undefined || encodeName(name) !== stem || name === WILDCARD) return []
  const all = { '': [literal(name)], '*': [prefixed(name)], '.*.#': [prefixed(`${name}.`)] }[tail]
  return (all ?? [literal(name), prefixed(`${name}.`)]).filter((each) => patternOf(each) !== undefined)
}

/** The pattern type `match` also selects the wildcard resource, and prefixed resources whose prefix begins the name. */
export function isSelected({ resourceName, patternType }: Resource, type: number, name: string | null): boolean {
  if (type !== ANY && type !== PatternType.match && type !== patternType) return false
  if (name === null || name === resourceName) return true
  if (type !== PatternType.match) return false
  return patternType === PatternType.prefixed ? name.startsWith(resourceName) : resourceName === WILDCARD
}
