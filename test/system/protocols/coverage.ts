/** The operations that these runs count, and their minimum coverage. */
import type { RunCounts } from '../run.ts'

/** Minimum counts per 1,000 seeds: about 40 % of the usual values. */
const operations = {
  kafkaBatches: 5_500,
  kafkaResends: 1_100,
  kafkaCommits: 1_200,
  kafkaAborts: 510,
  kafkaJoins: 1_000,
  kafkaOffsetCommits: 3_200,
  compressedBatches: 8_000,
  deletedRecords: 550,
  lateBindings: 500,
  lateGroups: 450,
  cleanedReads: 300,
  damagedSegments: 100,
  redisPipelines: 1_800,
  redisTransactions: 1_400,
  redisGroupReads: 1_200,
  redisMoves: 2_800,
  redisScripts: 150,
  longScripts: 20,
  stallTrials: 50,
  frontPushes: 640,
  expiries: 2_400,
  sharedNames: 600,
  sqsSends: 8_100,
  snsPublishes: 500,
  sqsReceives: 5_200,
  lateDeletes: 660,
  sdkWrites: 6_000,
  flowParents: 300,
  boundPublishes: 760,
  rejections: 680,
  streamDeadLetters: 1_800,
  streamReads: 3_400,
  offloadedSegments: 250,
  linkedMessages: 600,
  claimedFolders: 30,
  confirmedBeforeRaise: 8_500,
  failedCalls: 16_000,
  audited: 36_000,
  protocolTimelines: 2_000,
}

export type ProtocolCounts = typeof operations

export const noCounts = Object.fromEntries(Object.keys(operations).map((name) => [name, 0])) as ProtocolCounts

export const minimumCoverage: Partial<RunCounts & ProtocolCounts> = {
  ...operations,
  crashes: 1_900,
  partitions: 1_400,
  checkpoints: 9_500,
  installs: 330,
  statesCompared: 21_000,
  distantReads: 280,
  mixedRuns: 94,
  raises: 130,
}
