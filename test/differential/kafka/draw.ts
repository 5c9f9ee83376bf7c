/** Draws the sequence of a seed. Each seed has one theme, and some steps of all the others. */
import { Random } from '../../support/random.ts'
import { deleteGroup, describeGroup, heartbeat, joinGroup, leaveGroup, syncGroup } from './groups.ts'
import { commitOffsets, deleteOffsets, fetchOffsets } from './offsets.ts'
import { deleteRecords, fetch, listOffsets } from './partitions.ts'
import { produce } from './produce.ts'
import { drawPlace, rarely, type Step, some } from './step.ts'
import { describeLogDirs, describeProducers, describeTransaction, listTransactions } from './tools.ts'
import {
  alterConfigs,
  changeConfigs,
  createPartitions,
  createTopic,
  deleteTopic,
  describeConfigs,
  metadata,
} from './topics.ts'
import {
  addOffsets,
  addPartitions,
  commitInTransaction,
  endTransaction,
  initProducer,
  PRODUCERS,
  TRANSACTIONAL,
} from './transactions.ts'

const DRAWS = 40

type Draw = (random: Random) => Step | Step[]

const valid = { epoch: undefined, wrongId: undefined }

const writeInTransaction: Draw = (random) => {
  const [producer, place] = [random.pick(TRANSACTIONAL), drawPlace(random)]
  const batches = some(random, 2, () => produce(random, { producer, place }))
  if (producer === 'txn890') return batches
  return [addPartitions(random, { ...valid, producer, places: [place] }), ...batches]
}

const offsetsInTransaction: Draw = (random) => {
  const producer = random.pick(TRANSACTIONAL)
  if (producer === 'txn890') return commitInTransaction(random, { producer })
  return [addOffsets(random, { ...valid, producer }), commitInTransaction(random, { producer })]
}

const writeIdempotently: Draw = (random) => {
  const given = { producer: random.pick(['idempotent1', 'idempotent2']), place: drawPlace(random) }
  return some(random, 6, () => produce(random, given))
}

const writePlainly: Draw = (random) => produce(random, { producer: undefined, epoch: undefined, sequence: undefined })

const themes: readonly (readonly Draw[])[] = [
  [
    createTopic,
    createTopic,
    deleteTopic,
    createPartitions,
    metadata,
    describeConfigs,
    alterConfigs,
    changeConfigs,
    changeConfigs,
    writePlainly,
  ],
  [
    writePlainly,
    writePlainly,
    writePlainly,
    writeIdempotently,
    produce,
    fetch,
    fetch,
    listOffsets,
    listOffsets,
    listOffsets,
    deleteRecords,
  ],
  [
    ...[writeInTransaction, writeInTransaction, writeInTransaction, endTransaction, endTransaction, endTransaction],
    ...[initProducer, addPartitions, addOffsets, offsetsInTransaction, commitInTransaction, produce],
    ...[fetch, fetch, listOffsets, fetchOffsets],
    ...[describeTransaction, listTransactions, describeProducers, describeLogDirs],
  ],
  [
    ...[
      joinGroup,
      joinGroup,
      joinGroup,
      syncGroup,
      syncGroup,
      syncGroup,
      heartbeat,
      leaveGroup,
      describeGroup,
      deleteGroup,
    ],
    ...[commitOffsets, commitOffsets, fetchOffsets, deleteOffsets, offsetsInTransaction, endTransaction],
  ],
]

export function drawSteps(seed: number): Step[] {
  const random = new Random(seed)
  const theme = themes[seed % themes.length]!
  const steps = Array.from({ length: DRAWS }, () => random.pick(random.chance(0.85) ? theme : themes.flat())(random))
  return [...firstSteps(random), ...steps.flat(), ...lastSteps(random)]
}

function firstSteps(random: Random): Step[] {
  const plain = { replicas: 1, assigned: undefined, validateOnly: undefined, twice: undefined }
  const special = [
    ['cleanup.policy', 'compact'],
    ['cleanup.policy', 'compact,delete'],
    ['message.timestamp.type', 'LogAppendTime'],
    ['message.timestamp.before.max.ms', '3600000'],
    ['max.message.bytes', '200'],
  ] as const
  return [
    createTopic(random, {
      ...plain,
      topic: 'a',
      partitions: 2,
      configs: rarely(random, [], [random.pick(special)]).slice(),
    }),
    createTopic(random, { ...plain, topic: 'b', partitions: 1, configs: [random.pick(special)] }),
    ...PRODUCERS.map((producer) =>
      initProducer(random, { ...valid, producer, namesItself: undefined, timeoutMs: undefined }),
    ),
  ]
}

/** Reads all that the sequence has left. */
function lastSteps(random: Random): Step[] {
  return [
    ...['a0', 'a1', 'b0'].flatMap((place) =>
      [0, 1].map((isolationLevel) => fetch(random, { place, isolationLevel, offset: 'first' })),
    ),
    ...['a', 'b'].map((topic) => describeConfigs(random, { topic, keys: null })),
    fetchOffsets(random, { group: 'g', places: ['a0', 'a1', 'b0'] }),
    describeGroup(random, { group: 'g' }),
  ]
}
