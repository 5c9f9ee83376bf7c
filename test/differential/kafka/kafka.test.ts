import { readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, it } from 'vitest'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { KAFKA, portOf } from '../../adapters/kafka/cluster.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { freePorts } from '../../support/place.ts'
import { seeds } from '../seeds.ts'
import { STABLE_LEADER } from '../stable-leader.ts'
import { type Kafka, startKafka } from './broker.ts'
import { compare, showMismatch, showSequence, shrink } from './compare.ts'
import { consumerProtocolCases, runCase } from './consumer-protocol.ts'
import { differences } from './differences.ts'
import { drawSteps } from './draw.ts'
import { Side } from './side.ts'
import { show } from './step.ts'
import { surveyBroker } from './tools.ts'
import { ABOVE_MAJORITY, surveyConfigs } from './topics.ts'

let kafka: Kafka
let mesh: LoopbackMesh
let isShrinking = false

beforeAll(async () => {
  kafka = await startKafka(await freePorts(2))
  mesh = await LoopbackMesh.start({ ...KAFKA, ...STABLE_LEADER })
}, 360_000)

afterAll(() => Promise.all([kafka?.close(), mesh?.close()]))

it('docs/reference/kafka.md describes each difference that the test leaves out', () => {
  const file = new URL('../../../docs/reference/kafka.md', import.meta.url)
  const page = readFileSync(file, 'utf8').replaceAll(/\s+/g, ' ')
  expect(differences.map(({ title }) => title).filter((title) => !page.includes(title))).toEqual([])
})

it('topic configs have the names, types, defaults and ranges that they have in Kafka', async () => {
  const sides = [kafka, { port: portOf(mesh) }].map((broker) => new Side(broker, 'survey-', 0))
  const [expected, found] = await Promise.all(sides.map(surveyConfigs))
  await Promise.all(sides.map((side) => side.close()))
  const refused = Object.fromEntries(ABOVE_MAJORITY.map((config) => [show(config), Code.invalidConfig]))
  // meshmq syncs every record.
  expect(found).toEqual({ ...expected, ...refused, 'flush.messages': '5 1' })
})

it.for(Object.keys(consumerProtocolCases))('group.protocol=consumer: %s', { timeout: 300_000 }, async (name) => {
  const [expected, found] = await Promise.all([kafka, { port: portOf(mesh) }].map((broker) => runCase(name, broker)))
  expect(found).toEqual(expected)
})

it("a broker's configs and features have the names, types and values that they have in Kafka", async () => {
  const sides = [kafka, { port: portOf(mesh) }].map((broker) => new Side(broker, '', 0))
  const [expected, found] = await Promise.all(sides.map(surveyBroker))
  await Promise.all(sides.map((side) => side.close()))
  const differing = Object.keys(found!).filter((name) => !name.endsWith('.id') && found![name] !== expected![name])
  // meshmq has three nodes here, and Kafka gives its default retention in hours.
  expect(differing).toEqual(['default.replication.factor', 'log.retention.ms'])
})

it.concurrent.for(seeds(200))('meshmq answers as Kafka does, seed %i', { timeout: 900_000 }, async (seed) => {
  const brokers = { kafka, meshmq: { port: portOf(mesh, mesh.ids[seed % mesh.ids.length]) } }
  const comparison = await compare(drawSteps(seed), brokers)
  if (!comparison.differs) return
  const failure = `${showMismatch(comparison)}\nReplay: MESHMQ_SEEDS=${seed} npm run test:with -- kafka`
  // One fault usually fails many seeds, and shrinking is slow.
  if (isShrinking) expect.fail(failure)
  isShrinking = true
  expect.fail(`${failure}\n\nShrunk:\n${showSequence(await shrink(comparison, brokers))}`)
})
