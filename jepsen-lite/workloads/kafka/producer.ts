/**
 * Writes as Kafka's producers do: plain, idempotent and transactional. Unlike them, it reports every response, so that
 * the checker can tell a refused batch from an indeterminate one.
 */
import { type Batch, type BatchResult, Code, keyOf, OFFSETS_OF, outcomeOf, topicOf } from '../../check/kafka/model.ts'
import { padded } from '../padding.ts'
import type { Connections } from './connections.ts'
import { GZIP, type TestProducer, type WireClient } from './wire-client.ts'

/** An operation stops retrying after this many milliseconds. */
const RETRY_MS = 5_000
const PRODUCE_TIMEOUT_MS = 1_500
const TRANSACTION_TIMEOUT_MS = 5_000
/** A coordinator's errors after which a request is sent again. The request may have taken effect. */
const RETRIABLE: readonly number[] = [Code.requestTimedOut, Code.coordinatorLoading, Code.coordinatorNotAvailable]
/** The request versions with which each transaction has an epoch of its own (KIP-890). */
const EPOCH_VERSIONS = { Produce: 12, TxnOffsetCommit: 5, EndTxn: 5 } as const

export interface Writes {
  readonly batches: readonly Batch[]
  /** The first attempt has a timeout of 1 ms, so its outcome is unknown even without faults. */
  readonly isImpatient?: boolean
  /** Confirmed batches are sent to the next node too, as if the response had been lost. */
  readonly isResent?: boolean
}

export interface TransactionPlan extends Writes {
  readonly group: string
  /** The consumer offset to commit. */
  readonly offset: number
  /** `abandon` leaves the transaction to its timeout, or to the next producer with its id. */
  readonly end: 'commit' | 'abort' | 'abandon'
  /** A copy of the previous transaction's EndTxn arrives after the first batch, as if the network had delayed it. */
  readonly hasDelayedEnd?: boolean
}

interface Progress {
  readonly results: BatchResult[]
  /** The error code with which a node has answered the delayed EndTxn. */
  delayedEnd?: number
}

/** `type` says whether the transaction has ended as planned. */
export interface TransactionResult extends Progress {
  readonly type: 'ok' | 'fail' | 'info'
}

/** Sends a batch without idempotence. It never retries, since a retry could store the batch twice. */
export async function producePlain(connections: Connections, writes: Writes): Promise<BatchResult[]> {
  const sending = writes.batches.map((batch) => new Sending(batch))
  await connections.retry(0, (node) => sendAll(connections, node, sending, writes.isImpatient))
  return sending.map(({ result }) => result)
}

export class Producer {
  readonly #connections: Connections
  readonly #transactionalId: string | undefined
  readonly #sequences = new Map<string, number>()
  #identity: TestProducer | undefined
  #deadlineMs = 0
  readonly #wantsEpochs: boolean
  /** True if a request with the current producer epoch got no response, and so may still arrive. */
  #hasUnanswered = false
  /** Set if the producer uses KIP-890. Only then is it safe from a delayed EndTxn. */
  #versions: typeof EPOCH_VERSIONS | undefined
  #lastEnd: (TestProducer & { readonly committed: boolean }) | undefined

  constructor(connections: Connections, transactionalId?: string, raisesEpochs = false) {
    this.#wantsEpochs = raisesEpochs
    this.#connections = connections
    this.#transactionalId = transactionalId
  }

  /** Obtains a producer id if necessary, and resolves with false if that fails. Call it before each operation. */
  async prepare(): Promise<boolean> {
    this.#deadlineMs = performance.now() + RETRY_MS
    if (this.#identity !== undefined) return true
    const transactionalId = this.#transactionalId
    await this.#coordinate(async (client) => {
      if (this.#wantsEpochs && (await hasEpochs(client))) this.#versions = EPOCH_VERSIONS
      const request = { transactionalId: transactionalId ?? null, transactionTimeoutMs: TRANSACTION_TIMEOUT_MS }
      const { errorCode, producerId, producerEpoch } = await client.call('InitProducerId', request)
      if (errorCode === 0) this.#identity = { producerId, producerEpoch, ...(transactionalId && { transactionalId }) }
      return errorCode
    })
    this.#sequences.clear()
    this.#hasUnanswered = false
    return this.#identity !== undefined
  }

  /** Sends the batches without waiting in between, and resends the unconfirmed ones at the next node. */
  async produce({ batches, isImpatient, isResent }: Writes): Promise<BatchResult[]> {
    const connections = this.#connections
    const all = batches.map((batch) => {
      const sequence = this.#sequences.get(batch.partition) ?? 0
      this.#sequences.set(batch.partition, sequence + batch.ids.length)
      return new Sending(batch, { producer: this.#identity!, sequence, version: this.#versions?.Produce })
    })
    const unconfirmed = () => all.filter(({ result }) => outcomeOf(result) !== 'ok')
    let attempts = 0
    await connections.retry(this.#deadlineMs, async (node) => {
      const isConfirmed = await sendAll(connections, node, unconfirmed(), isImpatient && attempts++ === 0)
      return isConfirmed || all.some(({ result }) => result.codes.includes(Code.invalidProducerEpoch))
    })
    if (unconfirmed().length > 0) this.#identity = undefined
    else if (isResent) await sendAll(connections, connections.node + 1, all)
    this.#hasUnanswered ||= all.some(({ result }) => result.codes.some((code) => code !== 0))
    return all.map(({ result }) => result)
  }

  async transact(plan: TransactionPlan): Promise<TransactionResult> {
    const identity = this.#identity as Required<TestProducer>
    const progress: Progress = { results: plan.batches.map(() => ({ codes: [], offsets: [] })) }
    let type: TransactionResult['type'] = (await this.#fill(identity, plan, progress)) ? 'ok' : 'fail'
    if (type === 'ok' && plan.end !== 'abandon') {
      const request = { ...identity, committed: plan.end === 'commit' }
      type = await this.#coordinate(async (client) => {
        const { errorCode, producerId, producerEpoch } = await client.call('EndTxn', request, this.#versions?.EndTxn)
        if (errorCode !== 0 || this.#versions === undefined) return errorCode
        this.#identity = { ...identity, producerId, producerEpoch }
        this.#lastEnd = request
        this.#sequences.clear()
        this.#hasUnanswered = false
        return errorCode
      })
    }
    // Without KIP-890, a delayed request would count for the next transaction, as in Kafka (KAFKA-17754).
    if (type !== 'ok' || plan.end === 'abandon' || this.#hasUnanswered) this.#identity = undefined
    return { type, ...progress }
  }

  /** Sends a transaction's records and its consumer offset. Resolves with true if all were accepted. */
  async #fill(identity: Required<TestProducer>, plan: TransactionPlan, progress: Progress): Promise<boolean> {
    const succeeds = async (request: (client: WireClient) => Promise<number>) =>
      (await this.#coordinate(request)) === 'ok'
    for (const [i, batch] of plan.batches.entries()) {
      const { topic: name, partition } = topicOf(batch.partition)
      const isAdded =
        this.#versions !== undefined ||
        (await succeeds(async (client) => {
          const { resultsByTopicV3AndBelow } = await client.call('AddPartitionsToTxn', {
            v3AndBelowTransactionalId: identity.transactionalId,
            v3AndBelowProducerId: identity.producerId,
            v3AndBelowProducerEpoch: identity.producerEpoch,
            v3AndBelowTopics: [{ name, partitions: [partition] }],
          })
          return resultsByTopicV3AndBelow[0]!.resultsByPartition[0]!.partitionErrorCode
        }))
      if (!isAdded) return false
      progress.results[i] = (await this.produce({ ...plan, batches: [batch] }))[0]!
      if (this.#identity === undefined) return false
      if (i > 0 || !plan.hasDelayedEnd || this.#lastEnd === undefined) continue
      const answer = await this.#connections.at(this.#connections.node + 1, (client) =>
        client.call('EndTxn', this.#lastEnd!, EPOCH_VERSIONS.EndTxn),
      )
      if (typeof answer !== 'string') progress.delayedEnd = answer.errorCode
    }
    const ids = { ...identity, groupId: plan.group }
    const partitions = [{ partitionIndex: OFFSETS_OF.partition, committedOffset: plan.offset }]
    return (
      (this.#versions !== undefined ||
        (await succeeds(async (client) => (await client.call('AddOffsetsToTxn', ids)).errorCode))) &&
      (await succeeds(async (client) => {
        const { topics } = await client.call(
          'TxnOffsetCommit',
          {
            ...ids,
            topics: [{ name: OFFSETS_OF.topic, partitions }],
          },
          this.#versions?.TxnOffsetCommit,
        )
        return topics[0]!.partitions[0]!.errorCode
      }))
    )
  }

  /**
   * Sends a request to the transaction coordinator, with retries. `request` resolves with an error code. The result is
   * `fail` only if no attempt can have taken effect.
   */
  async #coordinate(request: (client: WireClient) => Promise<number>): Promise<TransactionResult['type']> {
    let type: TransactionResult['type'] = 'fail'
    await this.#connections.retry(this.#deadlineMs, async (node) => {
      const code = await this.#connections.at(node, request)
      if (code === 'unsent') return false
      const isUnknown = code === 'unanswered' || RETRIABLE.includes(code)
      this.#hasUnanswered ||= isUnknown
      if (isUnknown || code === 0) type = isUnknown ? 'info' : 'ok'
      return !isUnknown
    })
    return type
  }
}

/**
 * Whether the cluster gives each transaction its own epoch (KIP-890). It does not while it has nodes of an older
 * release.
 */
async function hasEpochs(client: WireClient): Promise<boolean> {
  return (await client.call('ApiVersions', {})).finalizedFeatures.some(({ name }) => name === 'transaction.version')
}

/** A batch, and the responses to its attempts. */
class Sending {
  readonly result: BatchResult = { codes: [], offsets: [] }
  readonly #batch: Batch
  readonly #options: { readonly producer?: TestProducer; readonly sequence?: number; readonly version?: number }

  constructor(batch: Batch, options = {}) {
    this.#batch = batch
    this.#options = options
  }

  /** Sends the batch once, and resolves with whether the node confirmed it. */
  async send(client: WireClient, timeoutMs: number): Promise<boolean> {
    const { topic, partition } = topicOf(this.#batch.partition)
    const records = this.#batch.ids.map((id) => ({ key: keyOf(id), value: JSON.stringify(padded({ id })) }))
    const { codes, offsets } = this.result
    const attempt = codes.push(null) - 1
    // Vary the compression between attempts, since nodes store a compressed batch as it is, but convert a small
    // uncompressed batch.
    const compression = (this.#batch.ids[0]! + attempt) % 3 === 0 ? {} : GZIP
    const { errorCode, baseOffset } = await client.produce(topic, records, {
      ...this.#options,
      ...compression,
      partition,
      timeoutMs,
    })
    codes[attempt] = errorCode
    if (errorCode === 0) offsets.push(baseOffset)
    return errorCode === 0
  }
}

/** Sends the batches to one node, and resolves with true if all of them are confirmed. */
async function sendAll(connections: Connections, node: number, all: readonly Sending[], isImpatient = false) {
  const timeoutMs = isImpatient ? 1 : PRODUCE_TIMEOUT_MS
  const sent = await connections.at(node, (client) => Promise.all(all.map((each) => each.send(client, timeoutMs))))
  return Array.isArray(sent) && sent.every(Boolean)
}
