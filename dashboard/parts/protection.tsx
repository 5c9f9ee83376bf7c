/** Marks the queues, streams and groups that a protected pattern covers. */
import { protectingPattern } from '../../wire/model/protection.ts'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'
import { BadgeList } from './badge-list.tsx'

/** Has the name of a queue, stream or group. Only queues have the other fields. */
interface Named {
  readonly name: string
  readonly durable?: boolean
  readonly exclusive?: boolean
}

/** Returns a function that finds the pattern that protects an object. It finds none if the user may not list them. */
export function useProtection(): (object: Named) => string | undefined {
  const { admin } = useClient()
  const mayList = useMay()('observe')
  const patterns = usePoll(async () => (mayList ? await admin.protectedPatterns() : []), 2 * SECOND).value ?? []
  return ({ name, durable = true, exclusive }) =>
    durable && !exclusive ? protectingPattern(patterns, name) : undefined
}

export function ProtectedBadge({ pattern }: { readonly pattern: string | undefined }) {
  const title = `The pattern ${pattern} keeps it from being deleted or purged`
  return pattern === undefined ? null : <BadgeList badges={[{ text: 'protected', title }]} />
}

/** Explains on an object's page why it has no buttons that delete. */
export function ProtectionNote({ pattern }: { readonly pattern: string | undefined }) {
  if (pattern === undefined) return null
  return (
    <p class="notice">
      The protected pattern <code>{pattern}</code> keeps it from being deleted or purged. <code>meshmq protect rm</code>{' '}
      removes a pattern.
    </p>
  )
}
