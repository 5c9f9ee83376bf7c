/**
 * The differences from Kafka that a sequence can show. Each is deliberate, and docs/reference/kafka.md has it in the same
 * words.
 */
import { isDeepStrictEqual } from 'node:util'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { describe, isCommitting } from './groups.ts'
import { commitOffsets } from './offsets.ts'
import { CLOCK_TIME, listOffsets, readPartition } from './partitions.ts'
import { produce } from './produce.ts'
import type { Side } from './side.ts'
import { PLACES, type Step, TOPICS } from './step.ts'
import { exceedsMajority } from './topics.ts'
import { isTransactional } from './transactions.ts'

export interface Answers {
  readonly step: Step
  readonly kafka: unknown
  readonly meshmq: unknown
}

interface Difference {
  readonly title: string
  /** The step is left out, since the brokers' states would differ after it. It may read from Kafka's side. */
  readonly excludes?: (step: Step, kafka: Side) => boolean | Promise<boolean>
  /** The answers may differ in this way. It may read from Kafka's side. */
  readonly explains?: (answers: Answers, kafka: Side) => boolean | Promise<boolean>
}

export const differences: readonly Difference[] = [
  {
    // Which record has the latest append time also depends on the clock.
    title: 'A search by time finds neither markers nor deleted records',
    explains: async ({ step, kafka, meshmq }, side) => {
      const args = listOffsets.argsOf(step)
      const { at, offset } = kafka as { at?: unknown; offset: number }
      if (args === undefined || typeof kafka === 'number' || typeof meshmq === 'number') return false
      if (at === CLOCK_TIME && args.at === 'latestTimestamp') return true
      return at !== 'none' && !(await offsetsOf(side, args.place, 0)).includes(offset)
    },
  },
  {
    title:
      'With `read_committed`, a search for the highest timestamp covers the records before the oldest open transaction',
    explains: ({ step, kafka }, { producers }) => {
      const { at, isolationLevel, place = '' } = listOffsets.argsOf(step) ?? {}
      const isOpen = [...producers.values()].some(({ written }) => written.has(place))
      return at === 'latestTimestamp' && isolationLevel === 1 && isOpen && (kafka as { offset?: number }).offset === -1
    },
  },
  {
    title: 'A producer that has only markers in a partition counts as new there',
    excludes: (step, kafka) => {
      const { producer = '', place, sequence } = produce.argsOf(step) ?? {}
      const keys = [...(kafka.producers.get(producer)?.batches.keys() ?? [])]
      return sequence === 'gap' && isTransactional(producer) && !keys.some((key) => key.endsWith(` ${place}`))
    },
  },
  {
    title: 'A group exists only from its first member or committed offset on',
    explains: async ({ step, kafka, meshmq }, side) => {
      if (step.api === 'DeleteGroups') return kafka === Code.none && meshmq === Code.groupIdNotFound
      const { group } = step.args as { group?: string }
      const found = group === undefined ? undefined : await describe(side, group)
      // After some refused commits, Kafka has a group that DescribeGroups does not show.
      if (step.api === 'OffsetDelete' && found?.state === 'Dead') return meshmq === Code.groupIdNotFound
      if (found?.state !== 'Empty' || found.protocolType !== '') return false
      if (step.api === 'DescribeGroups') {
        const errorCode = step.version >= 6 ? Code.groupIdNotFound : Code.none
        return isDeepStrictEqual(meshmq, { ...found, errorCode, state: 'Dead' })
      }
      if (step.api === 'OffsetDelete') return meshmq === Code.groupIdNotFound
      const noGroup = step.api === 'OffsetCommit' && step.version >= 9 ? Code.groupIdNotFound : Code.illegalGeneration
      const asForNoGroup = JSON.stringify(kafka).replaceAll(`:${Code.unknownMemberId}`, `:${noGroup}`)
      return isDeepStrictEqual(meshmq, JSON.parse(asForNoGroup))
    },
  },
  {
    title: "A transaction's offsets count as written at its commit",
    excludes: async ({ api, args }, kafka) => {
      if (!['OffsetCommit', 'TxnOffsetCommit', 'OffsetDelete', 'DeleteGroups'].includes(api)) return false
      return await isCommitting(kafka, (args as { places?: string[] }).places ?? PLACES)
    },
  },
  {
    // Kafka checks a batch without the transactional flag only against its partition.
    title: 'A transactional producer has one epoch for all partitions',
    excludes: (step) => {
      const { producer = '', outsideTransaction = false, epoch } = produce.argsOf(step) ?? {}
      return isTransactional(producer) && outsideTransaction && epoch !== undefined
    },
  },
  {
    title: 'A majority of the voters stores each confirmed record, so a higher `min.insync.replicas` is refused',
    excludes: exceedsMajority,
  },
  {
    // Kafka takes the empty id for offsets.
    title: '1 to 255 bytes',
    excludes: (step) => commitOffsets.argsOf(step)?.group === '',
  },
  {
    title: 'A request with several faults may get the error of any of them',
    explains: ({ step, kafka, meshmq }) => {
      const both = (...codes: number[]) => [kafka, meshmq].every((answer) => codes.includes(answer as number))
      const { topic } = step.args as { topic?: string }
      if (topic === '' && both(Code.invalidRequest, Code.invalidConfig)) return true
      if (topic !== undefined)
        return !TOPICS.some((each) => each === topic) && both(Code.invalidTopic, Code.invalidConfig)
      const args = produce.argsOf(step)
      if (args?.damage === 'magic3' && kafka === Code.corruptMessage && meshmq === Code.unknownTopicOrPartition)
        return true
      // Kafka checks these before it opens the batch.
      const early: number[] = [
        ...(args?.acks === 2 ? [Code.invalidRequiredAcks] : []),
        ...(args?.codec === 'zstd' && step.version < 7 ? [Code.unsupportedCompressionType] : []),
        ...(isTransactional(args?.producer ?? '')
          ? [Code.invalidProducerEpoch, Code.invalidTxnState, Code.transactionAbortable]
          : []),
      ]
      const ofBatch = [Code.corruptMessage, Code.messageTooLarge, Code.invalidTimestamp, Code.invalidRecord]
      if (early.includes(kafka as number) && both(kafka as number, ...ofBatch)) return true
      return args?.acks === 2 && meshmq === Code.invalidRequiredAcks && early.includes(kafka as number)
    },
  },
]

/** The offsets of the records that a consumer gets. */
async function offsetsOf(side: Side, place: string, isolationLevel: number): Promise<number[]> {
  const read = await readPartition(side, { place, offset: 'first', isolationLevel })
  return typeof read === 'number' ? [] : read.records.map(([offset]) => offset)
}
