/** The reserves for the small writes without which a worker cannot start, or continue a long job. */
import { typeOf } from '../../../redis-keyspace/values/value.ts'
import { keyDirectoryOf } from '../../state/state.ts'
import type { NetChange } from '../resident/net-change.ts'
import {
  adjustedQuotaRejection,
  alarmRejection,
  CRITICAL_RESERVE_BYTES,
  DRAIN_RESERVE,
  limitRejection,
  roomRejection,
} from '../resident/reserves.ts'
import { REGISTRATION_KEY } from './keys.ts'
import { totalOverrun } from './overruns.ts'
import { frameworksOf } from './state.ts'

/** The most memory, and the longest TTL of a new key, of a write that counts as a worker's bookkeeping. */
const BOOKKEEPING_BYTES_MAX = 8 * 1024
const BOOKKEEPING_TTL_MS_MAX = 15 * 60_000
/** The share of the workers' headroom that such writes may use. */
const BOOKKEEPING_RESERVE = 0.75

/** The reserve for the registration keys of one user and of all users, in bytes of memory. */
const USER_REGISTRATION_BYTES_MAX = 2 * 1024 * 1024
const TOTAL_REGISTRATION_BYTES_MAX = 8 * 1024 * 1024

/**
 * The keys with which workers register have a reserve that does not depend on the other keys. So a worker can start even
 * if a cache has filled the reserve for bookkeeping, or if a limit was lowered.
 */
export function fitsRegistrationReserve(change: NetChange): boolean {
  const { state, user, drafts, heapBytes } = change
  if (change.writes('list') || !drafts.every(({ name }) => REGISTRATION_KEY.test(name))) return false
  const { registrationBytes, registrationBytesByUser } = keyDirectoryOf(state)!
  return (
    registrationBytesByUser.of(user) + heapBytes <= USER_REGISTRATION_BYTES_MAX &&
    registrationBytes + heapBytes <= TOTAL_REGISTRATION_BYTES_MAX
  )
}

/** Outside scripts, bookkeeping may exceed quotas as it does limits, so that a worker can drain a full backlog. */
export function fitsBookkeepingReserve(change: NetChange): boolean {
  if (change.heapBytes > BOOKKEEPING_BYTES_MAX || !isBookkeeping(change)) return false
  if (change.isScript) return roomRejection(change, BOOKKEEPING_RESERVE) === undefined
  const { state, user } = change
  const excess = BOOKKEEPING_RESERVE * DRAIN_RESERVE
  // The records of popped tasks must not use up this reserve, since only a running worker removes them.
  const overrun = totalOverrun(state)
  const rejection =
    alarmRejection(change, BOOKKEEPING_RESERVE + overrun / CRITICAL_RESERVE_BYTES) ??
    limitRejection(change, 1 + excess, overrun) ??
    adjustedQuotaRejection(change, excess, frameworksOf(state).overruns.get(user))
  return rejection === undefined
}

/**
 * Whether the change is one that a worker makes before its first pop, or during a long job: it takes a lock, registers
 * in a set, or reports progress in a hash and a stream. A new job would grow a list or a sorted set.
 */
function isBookkeeping(change: NetChange): boolean {
  const writesHash = change.writes('hash')
  return change.drafts.every(({ row, value, expiresMs }) => {
    if (value === undefined || value === row?.value) return true
    const type = typeOf(value)
    if (type === 'set') return true
    if (type === 'stream') return writesHash
    if (type === 'list' || type === 'zset')
      return typeof row?.value === 'object' && row.value.size >= (value as typeof row.value).size
    return (type === 'hash' && row?.value !== undefined) || expiresMs <= change.state.timeMs + BOOKKEEPING_TTL_MS_MAX
  })
}
