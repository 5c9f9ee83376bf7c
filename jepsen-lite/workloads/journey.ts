/**
 * Messages pass through two queues. A transaction acks a message in the first queue and sends one to the second.
 * Meanwhile messages fail, are rejected or expire, and every process redrives dead letters occasionally. Most messages
 * have a key. check/journey.ts accounts for each of them.
 */
import type { Client, Message } from '../../client/index.ts'
import { checkJourney } from '../check/journey.ts'
import type { Random } from '../random.ts'
import type { Workload } from '../workload.ts'
import { declareAll } from './clients.ts'
import { type Inspection, inspect, padded } from './padding.ts'
import { drawDelayMs, ROUNDS, RoundsClient, roundsGenerator } from './rounds.ts'

const FIRST = 'journey.first'
const SECOND = 'journey.second'
const LETTERS = 'journey.letters'
/** Messages with the short TTL may expire. Messages with the long TTL must not, even if a wall clock jumps. */
const SHORT_TTL_MS = 200
const LONG_TTL_MS = 600_000
/** Each slot publishes with a few keys of its own, one message after the other. So their order is known. */
const KEYS = 3
/** Handlers hold a message this long, so that two concurrent deliveries of one key overlap visibly. */
const HOLD_MS_MAX = 8

export const journey: Workload = {
  name: 'journey',
  about: 'messages with keys that fail, expire, become dead letters and move between queues by transactions',
  concurrency: 6,
  rate: 120,
  minSuccesses: { publish: 200, settled: 300, redrive: 2 },
  livenessOperation: 'publish',
  hasMixedSizes: true,

  setup({ client }) {
    const settings = { ...ROUNDS, deadLetter: LETTERS }
    return declareAll(client, { [LETTERS]: {}, [FIRST]: settings, [SECOND]: settings })
  },

  generator: (context) => roundsGenerator(context, ['reject', 'fail', 'fail once'], draw),

  open(context) {
    return RoundsClient.open(context, {
      letters: LETTERS,
      queues: [FIRST, SECOND],
      holdMs: (id) => Number(id) % HOLD_MS_MAX,
      seen,
      acceptOf: (queue) => (queue === FIRST ? moveToSecond : undefined),
    })
  },

  check: (history, { concurrency }) => checkJourney(history, { concurrency, first: FIRST, second: SECOND }),
}

function draw(rng: Random, slot: number) {
  const key = rng.chance(0.8) ? `${slot}.${rng.below(KEYS)}` : null
  const delayMs = drawDelayMs(rng)
  const ttlMs = rng.chance(0.3) ? rng.pick([SHORT_TTL_MS, LONG_TTL_MS]) : 0
  return { key, delayMs, ttlMs }
}

function seen(message: Message, { fields, findings }: Inspection) {
  const { key = null, from = null } = fields
  const expired = message.deadLetters.some(({ reason }) => reason === 'expired')
  return { key, from, expired, corrupt: findings.corrupt === true || (message.key ?? null) !== key }
}

async function moveToSecond(client: Client, message: Message, from: string): Promise<void> {
  const options = message.key === undefined ? {} : { key: message.key }
  const { fields, shape } = inspect(message)
  await client.transaction((tx) => {
    tx.ack(message)
    tx.send(SECOND, padded({ ...fields, from }, shape), options)
  })
}
