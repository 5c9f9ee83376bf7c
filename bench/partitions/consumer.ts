/** A Kafka consumer of many partitions that waits for single records. */
import type { WireClient } from '../../jepsen-lite/workloads/kafka/wire-client.ts'
import { byTopic, type Partition, requireSuccess } from './topics.ts'

const NO_SESSION = -1

export class Consumer {
  readonly #kafka: WireClient
  readonly #partitions: readonly Partition[]
  #sessionId = 0
  #epoch: number
  /** The partitions whose offsets the node has not been told yet. */
  #moved: readonly Partition[] = []

  /** With `usesSession`, it asks for a fetch session, as Kafka's own consumer does. */
  constructor(kafka: WireClient, partitions: readonly Partition[], usesSession: boolean) {
    this.#kafka = kafka
    this.#partitions = partitions
    this.#epoch = usesSession ? 0 : NO_SESSION
  }

  /** Resolves when the next record of this partition has arrived. */
  async receive(expected: Partition): Promise<void> {
    const listed = this.#epoch > 0 ? this.#moved : this.#partitions
    const topics = byTopic(listed, ({ partition, next }) => ({
      partition,
      fetchOffset: next,
      partitionMaxBytes: 2 ** 20,
    })).map(([topic, partitions]) => ({ topic, partitions }))
    const session = { sessionId: this.#sessionId, sessionEpoch: this.#epoch }
    const response = await this.#kafka.call('Fetch', { ...session, maxWaitMs: 30_000, minBytes: 1, topics })
    const partitions = response.responses.flatMap((each) => each.partitions)
    requireSuccess('Fetch', [response, ...partitions])
    const withRecords = partitions.filter(({ records }) => records!.length > 0)
    if (withRecords.length !== 1 || withRecords[0]!.partitionIndex !== expected.partition)
      throw new Error('a Fetch has not returned the record that was produced')
    expected.next++
    this.#moved = [expected]
    this.#sessionId = response.sessionId
    if (response.sessionId !== 0) this.#epoch++
  }
}
