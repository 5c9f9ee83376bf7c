/** Checks the sequence numbers in the Produce requests of idempotent producers, and forgets idle producers. */

import { type BatchProducer, SEQUENCE_END } from '../../../../wire/frames/batch.ts'
import { atLimit, clusterLimit, raisedLimit } from '../../base/cluster-limits.ts'
import {
  AGE_CHECK_MS_MIN,
  BATCHES_REMEMBERED,
  NAMED_PRODUCER_KEPT_MS,
  PRODUCER_KEPT_MS,
  PRODUCER_KEPT_MS_MIN,
} from '../../base/constants.ts'
import { may } from '../../routing/authorize.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { Session, State } from '../../state/state.ts'
import { kafkaOf } from '../state/kafka.ts'
import { Producer, type RememberedBatch, splitPartitionKey } from '../state/producers.ts'

/** How many idle producers and their partitions one request may evict. It bounds the work after a quota was lowered. */
const EVICTED_ROWS_MAX = 256

export const unknownProducer: Rejection = {
  code: 'UnknownProducer',
  message: 'the transactional id is unknown, or has another producer',
}

export function fenced(id: number): Rejection {
  return { code: 'Fenced', message: `the producer ${id} has a later epoch` }
}

/**
 * Returns a rejection if the producer belongs to another user. Anyone may take over the producer of a removed user.
 * Taking over a producer that was created with a node's token needs the permission `manage`.
 */
export function denyProducer(state: State, session: Session, { user }: Producer): Rejection | undefined {
  if (session.user === '' || session.user === user) return undefined
  const isFree = user === '' ? may(state, session, 'manage') : state.users.get(user) === undefined
  return isFree ? undefined : { code: 'Forbidden', message: 'the producer belongs to another user' }
}

/**
 * Returns the remembered batch if this batch is a duplicate, a rejection if it is fenced or out of sequence, and undefined
 * if it is the producer's next batch.
 */
export function checkSequence(
  state: State,
  session: Session,
  { id, epoch, sequence, isTransactional, addsPartition, order }: BatchProducer,
  to: { readonly key: string; readonly stream: number; readonly count: number },
): RememberedBatch | Rejection | undefined {
  const producer = kafkaOf(state).producers.get(id)
  const forbidden = producer && denyProducer(state, session, producer)
  if (forbidden !== undefined) return forbidden
  if (producer !== undefined && producer.name !== '' && epoch !== producer.epoch) return fenced(id)
  const known = producer?.partitions.get(to.key)
  const isCurrent = known?.stream === to.stream
  if (isCurrent && epoch < known.epoch) return fenced(id)
  const batches = isCurrent && epoch === known.epoch ? known.batches : []
  const isOutside = isTransactional && producer?.transaction?.partitions.has(to.key) !== true
  if (isOutside && addsPartition && !producer?.name) return unknownProducer
  if (isOutside && !addsPartition) {
    return { code: 'Precondition', message: `the producer ${id} has not added the partition to a transaction` }
  }
  const stored = batches.find((each) => each.sequence === sequence && each.count === to.count)
  // Confirm a duplicate batch again, unless its transaction has ended. That transaction may have been aborted.
  if (stored !== undefined && !isOutside) return stored
  const last = batches.at(-1)
  const expected = last === undefined ? 0 : (last.sequence + last.count) % SEQUENCE_END
  const hasLostState = known !== undefined || (producer?.wasForgotten ?? true)
  const mayStartAnywhere = !isCurrent && (order === undefined ? hasLostState : order === 'oldest')
  if (sequence !== expected && !mayStartAnywhere) {
    return { code: 'OutOfSequence', message: `the producer ${id} has sent the sequence ${sequence}, not ${expected}` }
  }
  if (known !== undefined) return undefined
  // Mark the producer as used, so that `ensureCapacity` does not evict this very producer.
  if (producer !== undefined) kafkaOf(state).producers.touch(producer, state.timeMs)
  const rows = producer === undefined || isOutside ? 2 : 1
  return ensureQuota(state, producer?.user ?? session.user, rows) ?? ensureCapacity(state, 2)
}

/** Records a batch for duplicate detection. Call it after the batch has passed `checkSequence` and was stored. */
export function rememberBatch(
  state: State,
  session: Session,
  { id, epoch }: BatchProducer,
  { key, stream }: { readonly key: string; readonly stream: number },
  batch: RememberedBatch,
): void {
  let producer = kafkaOf(state).producers.get(id)
  if (producer === undefined) {
    producer = addProducer(state, id, session.user, '')
    producer.wasForgotten = true
  }
  const known = producer.partitions.get(key)
  if (known === undefined) kafkaOf(state).producers.countRows(producer, 1)
  const earlier = known?.stream === stream && known.epoch === epoch ? known.batches.slice(1 - BATCHES_REMEMBERED) : []
  producer.partitions.set(key, { stream, epoch, batches: [...earlier, batch] })
  if (producer.partitions.size >= 2 * raisedLimit(state, 'partitions')) forgetDeletedStreams(state, producer)
  kafkaOf(state).producers.touch(producer, state.timeMs)
}

/** Drops a producer's sequences for deleted streams. An active producer never expires, so they would pile up. */
function forgetDeletedStreams(state: State, producer: Producer): void {
  const { partitions } = producer
  for (const [key, { stream }] of partitions) {
    if (state.streams.get(splitPartitionKey(key)[0])?.id === stream) continue
    partitions.delete(key)
    kafkaOf(state).producers.countRows(producer, -1)
  }
}

export function addProducer(state: State, id: number, user: string, name: string): Producer {
  const producer = new Producer(id, user, name)
  producer.usedMs = state.timeMs
  kafkaOf(state).producers.add(producer)
  state.timers.setNoLater(kafkaOf(state).producerExpiry, forgottenAtMs(producer))
  return producer
}

/**
 * Evicts idle producers until `rows` more rows fit within the limit `producers`. Each producer takes one row, and
 * one more for each partition that it has written to. Returns a rejection if eviction does not free enough.
 */
export function ensureCapacity(state: State, rows: number): Rejection | undefined {
  const { producers } = kafkaOf(state)
  const limit = clusterLimit(state, 'producers')
  // If the limit was lowered below the current usage, only prevent growth. Evicting all the excess producers would be
  // too much work for one log entry.
  const most = state.rules.hasClusterLimits ? Math.max(limit, producers.rows) : limit
  const fits = () => producers.rows + rows <= most
  evictIdle(state, [producers.plain.values(), producers.named.values()], fits, Number.POSITIVE_INFINITY)
  if (fits()) return undefined
  const problem = `the cluster has ${limit} producers and partitions of producers that were used in the last 15 minutes`
  return { ...atLimit(state, 'producers', problem), code: 'Overloaded' }
}

/**
 * Evicts the user's own idle producers until `rows` more rows fit within its quota `producers`. Returns a rejection if
 * eviction does not free enough.
 */
export function ensureQuota(state: State, user: string, rows: number): Rejection | undefined {
  const rejection = () => quotaRejection(state, user, 'producers', rows)
  evictIdle(state, kafkaOf(state).producers.listsOf(user), () => rejection() === undefined, EVICTED_ROWS_MAX)
  return rejection()
}

/** Evicts the least recently used idle producers of the lists until `fits` holds, or about `rowsMax` rows are freed. */
function evictIdle(state: State, lists: readonly Iterable<Producer>[], fits: () => boolean, rowsMax: number): void {
  let evicted = 0
  for (const list of lists) {
    for (const producer of list) {
      if (fits()) return
      if (isInLongTransaction(state, producer)) continue
      if (evicted >= rowsMax || !isIdle(state, producer)) break
      evicted += 1 + producer.partitions.size
      kafkaOf(state).producers.remove(producer)
    }
  }
}

/** Whether a producer is idle long enough to be evicted, but has an open transaction. Eviction skips past it. */
function isInLongTransaction(state: State, { usedMs, transaction }: Producer): boolean {
  const isSkipped =
    state.rules.evictsBehindLongTransactions &&
    transaction !== undefined &&
    usedMs + PRODUCER_KEPT_MS_MIN <= state.timeMs
  if (isSkipped) state.workUnits++
  return isSkipped
}

function isIdle({ timeMs }: State, { usedMs, transaction }: Producer): boolean {
  return usedMs + PRODUCER_KEPT_MS_MIN <= timeMs && transaction === undefined
}

/** Forgets up to `most` producers whose idle time has run out. Returns how many it forgot. */
export function expireProducers(state: State, most: number): number {
  const [{ producers, producerExpiry }, { timers, timeMs }] = [kafkaOf(state), state]
  let [done, nextMs] = [0, Number.POSITIVE_INFINITY]
  for (const list of [producers.plain, producers.named]) {
    for (const producer of list.values()) {
      const atMs = forgottenAtMs(producer)
      if (atMs > timeMs || done >= most || producer.transaction !== undefined) {
        nextMs = Math.min(nextMs, done >= most ? timeMs : Math.max(atMs, timeMs + AGE_CHECK_MS_MIN))
        break
      }
      producers.remove(producer)
      done++
    }
  }
  if (nextMs === Number.POSITIVE_INFINITY) timers.stop(producerExpiry)
  else timers.set(producerExpiry, nextMs)
  return done
}

function forgottenAtMs({ name, usedMs }: Producer): number {
  return usedMs + (name === '' ? PRODUCER_KEPT_MS : NAMED_PRODUCER_KEPT_MS)
}
