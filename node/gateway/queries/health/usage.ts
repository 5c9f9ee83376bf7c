/** Answers the query `usage`: a user's quotas, and where its messages are. */

import { MeshError } from '../../../../wire/errors.ts'
import { DEAD_LETTERS } from '../../../../wire/model/names.ts'
import { hasClaims, userNameOf } from '../../../../wire/model/permissions/principal.ts'
import { IDENTITY_QUOTAS, QUOTAS, type UsageLocation, type UserUsage } from '../../../../wire/model/quotas.ts'
import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import type { Machine } from '../../../machine/index.ts'
import type { QueryPermissions } from '../permissions.ts'

/**
 * The answer lists where a user's messages are stored, for example in which queues. It names at most this many places,
 * and gives only a total for each kind of the remaining places.
 */
const NAMED_MAX = 1_000
/** The number of customers that the answer names for each quota. */
const CUSTOMERS_MAX = 5

export function* usageOf(
  machine: Machine,
  user: string,
  permissions: QueryPermissions,
): Generator<undefined, UserUsage> {
  if (user === '') throw new MeshError('Validation', 'this client is not logged in as a user, so it must name one')
  const limits = machine.users.stored(user)?.quotas
  if (limits === undefined) throw new MeshError('NotFound', `there is no user '${user}'`)
  const identityQuotas = IDENTITY_QUOTAS.flatMap((quota) => {
    const limit = limits[quota]
    return limit === undefined ? [] : [{ quota, limit }]
  })
  // The totals would show one customer what the others do.
  const { session } = permissions
  const seesOnlyItself = hasClaims(session.principal) && !session.may('observe')
  // Those who log in with the user's password have no claims, but must not learn who its customers are.
  const seen = session.may('observe')
    ? machine.usage.largestCustomers(CUSTOMERS_MAX)
    : machine.usage.ofCustomer(session.principal)
  const customers = seen.filter(({ principal }) => userNameOf(principal) === user)
  const ofIdentity = {
    user,
    ...(identityQuotas.length > 0 && { identityQuotas }),
    ...(customers.length > 0 && { customers }),
  }
  if (seesOnlyItself) return { ...ofIdentity, quotas: [], locations: [] }
  const used = machine.users.usage(user)
  const quotas = QUOTAS.flatMap((quota) => {
    const limit = limits[quota]
    return limit === undefined ? [] : [{ quota, limit, used: used[quota] }]
  })
  const named: UsageLocation[] = []
  const unnamed = new Map<UsageLocation['kind'], UsageLocation>()
  for (const location of (yield* machine.usage.locations(user)).sort(largestFirst)) {
    const { kind, bytes, messages } = location
    if (named.length < NAMED_MAX && isVisible(location, permissions)) named.push(location)
    else {
      const sum = unnamed.get(kind)
      unnamed.set(kind, { kind, bytes: bytes + (sum?.bytes ?? 0), messages: messages + (sum?.messages ?? 0) })
    }
    yield
  }
  const locations = [...named, ...unnamed.values()].sort(largestFirst)
  return { ...ofIdentity, quotas, locations }
}

function largestFirst(a: UsageLocation, b: UsageLocation): number {
  return b.bytes - a.bytes || b.messages - a.messages
}

function isVisible({ kind, name }: UsageLocation, permissions: QueryPermissions): boolean {
  if (name === undefined) return false
  if (kind === 'stream' || kind === 'store') return name === VALUE_STORE || permissions.seesStream(name)
  return name === DEAD_LETTERS || permissions.seesQueue(name) || permissions.deadLetters(name).length > 0
}
