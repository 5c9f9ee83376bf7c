/**
 * Leader elections and partition reassignments. Every node has and serves every partition, so there is nothing to elect
 * or to move.
 */
import { attempt, Code } from '../errors.ts'
import type { Handler } from '../request-context.ts'
import { mapInSlices } from '../slices.ts'
import { findStream } from '../topics/names.ts'

const NOT_NEEDED = { errorCode: Code.electionNotNeeded, errorMessage: 'the partition has its preferred leader' }
const NO_REASSIGNMENTS = {
  errorCode: Code.unsupportedVersion,
  errorMessage: 'meshmq has no partition reassignments, because every node has every partition',
}

/** As in Kafka, the response to a request for all partitions omits those that need no election. */
export const electLeaders: Handler<'ElectLeaders'> = async ({ topicPartitions }, context) => ({
  replicaElectionResults: await mapInSlices(
    topicPartitions ?? [],
    async ({ topic, partitions }) => ({
      topic,
      partitionResult: await mapInSlices(partitions, async (partitionId) => {
        const found = await attempt(() => findStream(context, topic, partitionId))
        return { partitionId, ...('errorCode' in found ? found : NOT_NEEDED) }
      }),
    }),
    ({ partitions }) => partitions.length,
  ),
})

export const listPartitionReassignments: Handler<'ListPartitionReassignments'> = () => ({ topics: [] })

/** Always fails. The error is repeated for each partition, since the Java client reports it only for listed ones. */
export const alterPartitionReassignments: Handler<'AlterPartitionReassignments'> = ({ topics }) => ({
  ...NO_REASSIGNMENTS,
  responses: topics.map(({ name, partitions }) => ({
    name,
    partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, ...NO_REASSIGNMENTS })),
  })),
})
