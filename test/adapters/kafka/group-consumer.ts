/** A member with `group.protocol=consumer` that sends single requests. It may move to another connection. */
import type { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import type { Request } from '../../../node/adapters/kafka/codec/types.ts'

export type HeartbeatFields = Partial<Request<'ConsumerGroupHeartbeat'>>

export class TestConsumer {
  client: Pick<WireClient, 'call'>
  readonly groupId: string
  readonly memberId: string
  epoch = 0
  assigned: NonNullable<HeartbeatFields['topicPartitions']> = []

  constructor(client: Pick<WireClient, 'call'>, groupId: string, memberId: string) {
    this.client = client
    this.groupId = groupId
    this.memberId = memberId
  }

  /** By default it confirms the last assignment. Resolves with the partitions of each topic, or with the error code. */
  async heartbeat(fields: HeartbeatFields = {}): Promise<number[][] | number> {
    const { groupId, memberId, epoch: memberEpoch, assigned: topicPartitions } = this
    const response = await this.client.call('ConsumerGroupHeartbeat', {
      groupId,
      memberId,
      memberEpoch,
      topicPartitions,
      ...fields,
    })
    if (response.errorCode !== 0) return response.errorCode
    this.epoch = response.memberEpoch
    this.assigned = response.assignment?.topicPartitions ?? this.assigned
    return this.assigned.map(({ partitions }) => partitions.toSorted()).sort()
  }

  join(subscribedTopicNames: readonly string[], fields: HeartbeatFields = {}): Promise<number[][] | number> {
    return this.heartbeat({
      memberEpoch: 0,
      rebalanceTimeoutMs: 3_600_000,
      subscribedTopicNames,
      topicPartitions: [],
      ...fields,
    })
  }

  commitOf(name: string, epoch = this.epoch) {
    const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset: 1 }] }]
    return { groupId: this.groupId, memberId: this.memberId, generationIdOrMemberEpoch: epoch, topics }
  }

  /** Commits for the partition 0, and resolves with the error code. */
  async commit(name: string, epoch = this.epoch, version?: number): Promise<number> {
    return (await this.client.call('OffsetCommit', this.commitOf(name, epoch), version)).topics[0]!.partitions[0]!
      .errorCode
  }

  async fetchOffsets(memberEpoch = this.epoch): Promise<number> {
    const groups = [{ groupId: this.groupId, memberId: this.memberId, memberEpoch, topics: null }]
    return (await this.client.call('OffsetFetch', { groups })).groups[0]!.errorCode
  }

  async describe() {
    return (await this.client.call('ConsumerGroupDescribe', { groupIds: [this.groupId] })).groups[0]!
  }
}
