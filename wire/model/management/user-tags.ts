/** Converts between RabbitMQ's user tags and permissions. */

import type { UserRights } from '../permissions/types.ts'
import type { UserMetadata } from './metadata.ts'

/**
 * The RabbitMQ user tags that meshmq recognizes. The tag `management` maps to no permission, since every user may use
 * the management API.
 */
export const KNOWN_TAGS: readonly string[] = ['administrator', 'monitoring', 'policymaker', 'management']

export function permissionsOfTags(tags: readonly string[]): Record<'admin' | 'observe' | 'policymaker', boolean> {
  return {
    admin: tags.includes('administrator'),
    observe: tags.includes('monitoring'),
    policymaker: tags.includes('policymaker'),
  }
}

/**
 * Returns a user's RabbitMQ tags. Stored tags are used only if they agree with the user's permissions. Otherwise the
 * tags are derived from the permissions.
 */
export function tagsOf({
  rights = {},
  metadata,
}: {
  readonly rights?: UserRights
  readonly metadata?: UserMetadata
}): string[] {
  const stored = metadata?.tags?.split(',').filter(Boolean)
  const derived = derivedTags(rights)
  return stored !== undefined && derivedTags(permissionsOfTags(stored)).join() === derived.join() ? stored : derived
}

function derivedTags({ admin, observe, manage, policymaker }: UserRights): string[] {
  if (admin) return ['administrator']
  const tags = [...(observe || manage ? ['monitoring'] : []), ...(policymaker ? ['policymaker'] : [])]
  return tags.length > 0 ? tags : ['management']
}
