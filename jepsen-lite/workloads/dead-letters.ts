/**
 * Dead letters: messages fail or are rejected, some of them several times. They become dead letters, which every
 * process redrives occasionally. So a message cycles until a handler accepts it. Some messages are delayed.
 * check/dead-letters.ts accounts for each round.
 */
import { checkDeadLetters } from '../check/dead-letters.ts'
import type { Workload } from '../workload.ts'
import { declareAll } from './clients.ts'
import { drawDelayMs, ROUNDS, RoundsClient, roundsGenerator } from './rounds.ts'

const JOBS = 'dead.jobs'
const LETTERS = 'dead.letters'

export const deadLetters: Workload = {
  name: 'dead-letters',
  about: 'messages that fail, become dead letters and are redriven: each round is accounted for',
  concurrency: 6,
  rate: 150,
  minSuccesses: { publish: 300, settled: 300, redrive: 3 },
  livenessOperation: 'publish',
  hasMixedSizes: true,
  setup: ({ client }) => declareAll(client, { [LETTERS]: {}, [JOBS]: { ...ROUNDS, deadLetter: LETTERS } }),
  generator: (context) => roundsGenerator(context, ['reject', 'fail'], (rng) => ({ delayMs: drawDelayMs(rng) })),
  open: (context) => RoundsClient.open(context, { letters: LETTERS, queues: [JOBS] }),
  check: (history, { concurrency }) => checkDeadLetters(history, { concurrency }),
}
