import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { freePorts } from '../support/place.ts'
import { compare } from './compare.ts'
import { differences } from './differences.ts'
import { drawScenario } from './draw.ts'
import { type Rabbitmq, startRabbitmq } from './rabbitmq.ts'
import { VIRTUAL_HOSTS } from './scenario.ts'
import { seeds } from './seeds.ts'
import { showFailure, shrink } from './shrink.ts'
import { STABLE_LEADER } from './stable-leader.ts'

const HANG_MS = 60_000
/** Shrinking a scenario that hangs tries many more that hang. */
const SHRINK_HANG_MS = 2_000

let rabbitmq: Rabbitmq
let mesh: LoopbackMesh
let isShrinking = false

beforeAll(async () => {
  rabbitmq = await startRabbitmq(await freePorts(3), VIRTUAL_HOSTS)
  mesh = await LoopbackMesh.start({ amqp: { listen: '127.0.0.1:0' }, ...STABLE_LEADER })
  const client = await connect({ servers: mesh.urls })
  await client.admin.addVirtualHost(VIRTUAL_HOSTS[1])
  await client.close()
  await mesh.agreedState()
}, 360_000)

afterAll(() => Promise.all([rabbitmq?.close(), mesh?.close()]))

it('docs/reference/rabbitmq.md describes each difference that the test leaves out', () => {
  const file = new URL('../../docs/reference/rabbitmq.md', import.meta.url)
  const page = readFileSync(file, 'utf8').replaceAll(/\s+/g, ' ')
  expect(differences.map(({ title }) => title).filter((title) => !page.includes(`**${title}`))).toEqual([])
})

it.concurrent.for(seeds(200))('meshmq answers as RabbitMQ does, seed %i', { timeout: 900_000 }, async (seed) => {
  const meshmqPort = mesh.node(mesh.ids[seed % mesh.ids.length]!).amqpPort!
  const brokers = { rabbitmqPort: rabbitmq.port, meshmqPort, hangMs: HANG_MS }
  const scenario = drawScenario(seed)
  const failure = { scenario, ...(await compare(scenario, brokers)) }
  if (failure.mismatch === undefined) return
  const replay = `Replay: MESHMQ_SEEDS=${seed} npm run test:with -- rabbitmq`
  // One fault usually fails many seeds, and shrinking is slow.
  if (isShrinking) expect.fail(`${failure.mismatch}\n${replay}`)
  isShrinking = true
  const hangMs = failure.hasHung ? SHRINK_HANG_MS : HANG_MS
  const smallest = await shrink(failure, (smaller) => compare(smaller, { ...brokers, hangMs }))
  expect.fail(`${failure.mismatch}\n${replay}\n\nShrunk:\n${showFailure(smallest)}`)
})
