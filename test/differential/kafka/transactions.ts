/** Steps for producer ids and transactions. */
import type { Random } from '../../support/random.ts'
import { commitOf, drawCommit } from './offsets.ts'
import type { Producer, Side } from './side.ts'
import { byPlace, byTopic, drawPlace, kind, rarely, some } from './step.ts'

export const TRANSACTIONAL = ['txn1', 'txn2', 'txn890'] as const
export const PRODUCERS = ['idempotent1', 'idempotent2', ...TRANSACTIONAL] as const
const TIMEOUT_MS_MAX = 3_600_000
/** No broker gives out this id. */
const UNKNOWN_ID = 2 ** 50

export function isTransactional(role: string): boolean {
  return role.startsWith('txn')
}

/** One producer uses the versions of KIP-890, which begin at `first`, and the others never do. No client mixes them. */
export function versionFor(role: string, drawn: number, first: number): number {
  return role === 'txn890' ? first : isTransactional(role) ? Math.min(drawn, first - 1) : drawn
}

export function drawEpoch(random: Random) {
  return rarely(random, undefined, 'former', 'later')
}

export function epochOf({ epoch, previousEpoch = epoch }: Producer, wanted: ReturnType<typeof drawEpoch>): number {
  return wanted === 'former' ? previousEpoch : wanted === 'later' ? epoch + 1 : epoch
}

function drawIdentity(random: Random) {
  return {
    producer: random.pick<string>(TRANSACTIONAL),
    epoch: drawEpoch(random),
    wrongId: random.chance(0.03) || undefined,
  }
}

function identityOf(side: Side, { producer: role, epoch, wrongId }: ReturnType<typeof drawIdentity>) {
  const producer = side.producers.get(role)
  return {
    transactionalId: side.name(role),
    producerId: producer === undefined || wrongId ? UNKNOWN_ID : producer.id,
    producerEpoch: producer === undefined ? 0 : epochOf(producer, epoch),
  }
}

/** Ids are arbitrary, and an epoch may grow by any amount. */
export const initProducer = kind(
  'InitProducerId',
  (random) => ({
    ...drawIdentity(random),
    producer: rarely(random, random.pick(PRODUCERS), '') as string,
    namesItself: random.chance(0.4) || undefined,
    timeoutMs: rarely(random, undefined, 0, TIMEOUT_MS_MAX + 1),
  }),
  async (side, args, version) => {
    const { producer: role, namesItself, timeoutMs: transactionTimeoutMs = TIMEOUT_MS_MAX } = args
    // Kafka's abort of an open transaction would make a later epoch the right one.
    if (namesItself && args.epoch === 'later') return 'not sent'
    const transactionalId = role.startsWith('idempotent') ? null : side.name(role)
    const request = { ...(namesItself && identityOf(side, args)), transactionalId, transactionTimeoutMs }
    const { errorCode, producerId: id, producerEpoch: epoch } = await side.call('InitProducerId', request, version)
    if (errorCode !== 0) return errorCode
    const known = side.producers.get(role)
    if (known?.id !== id) {
      side.producers.set(role, { id, epoch, previousEpoch: undefined, written: new Set(), batches: new Map() })
      return { id: 'new', epoch }
    }
    const growth = Math.sign(epoch - known.epoch)
    if (growth !== 0) known.written.clear()
    if (growth !== 0) Object.assign(known, { epoch, previousEpoch: known.epoch })
    return { id: 'same', growth }
  },
)

export const addPartitions = kind(
  'AddPartitionsToTxn',
  (random) => ({ ...drawIdentity(random), places: some(random, 3, () => drawPlace(random)) }),
  async (side, args, version) => {
    const { transactionalId, producerId, producerEpoch } = identityOf(side, args)
    const request = {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: byTopic(side, args.places, (partition) => partition),
    }
    const { resultsByTopicV3AndBelow: results } = await side.call('AddPartitionsToTxn', request, version)
    const topics = results.map(({ name, resultsByPartition }) => ({ name, partitions: resultsByPartition }))
    return byPlace(side, topics, (each) => each.partitionErrorCode)
  },
)

export const addOffsets = kind('AddOffsetsToTxn', drawIdentity, async (side, args, version) => {
  return (await side.call('AddOffsetsToTxn', { ...identityOf(side, args), groupId: side.name('g') }, version)).errorCode
})

export const commitInTransaction = kind(
  'TxnOffsetCommit',
  (random) => ({ ...drawIdentity(random), ...drawCommit(random), group: 'g' }),
  async (side, args, version) => {
    const { topics } = await side.call(
      'TxnOffsetCommit',
      { ...identityOf(side, args), ...commitOf(side, args) },
      versionFor(args.producer, version, 5),
    )
    return byPlace(side, topics, (each) => each.errorCode)
  },
)

/** Kafka writes the markers after its answer. Until it has, it answers a repeated request with CONCURRENT_TRANSACTIONS. */
export const endTransaction = kind(
  'EndTxn',
  (random) => ({ ...drawIdentity(random), committed: random.chance(0.5) }),
  async (side, args, version) => {
    const request = { ...identityOf(side, args), committed: args.committed }
    const end = () => side.call('EndTxn', request, versionFor(args.producer, version, 5))
    const { errorCode, producerEpoch: epoch } = await end()
    if (errorCode !== 0) return errorCode
    const known = side.producers.get(args.producer)!
    const isRaised = epoch > known.epoch
    known.written.clear()
    if (isRaised) Object.assign(known, { epoch, previousEpoch: known.epoch })
    return { isRaised, repeated: (await end()).errorCode }
  },
)
