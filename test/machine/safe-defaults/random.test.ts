// @needs simulation
/** Asserts the rules of rules.ts for random commands of all protocols, mostly with one command in each entry. */
import { expect, it } from 'vitest'
import { commandTypes } from '../../../node/machine/commands/table.ts'
import { generateId } from '../../../node/machine/entry/entry.ts'
import type { Machine } from '../../../node/machine/index.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { RedisTransaction } from '../../../wire/redis/operations.ts'
import { fc, hasAllRuns, runs } from '../../support/property.ts'
import { Consumers } from '../kafka/groups/consumers.ts'
import { drawCleanerFrames } from '../kafka/producers/cleaner.ts'
import { ProducerClient } from '../kafka/producers/client.ts'
import { directedAt } from '../random/directed.ts'
import type { Chooser } from '../random/draws.ts'
import { randomFlows } from '../random/flows.ts'
import { type LogEntry, randomLog, randomOf } from '../random/log.ts'
import { pipelineFrame, pipelineResultOf, RandomRedisClient } from '../redis/client.ts'
import { RandomBucket } from '../streams/random-bucket.ts'
import { applyWithFewComparisons } from '../support/beside-model.ts'
import { type Client, codeOf, World } from '../support/world.ts'
import { commandRows, type Entry, type Frame, operationRows } from './commands.ts'
import { contentsOf } from './contents.ts'
import { checkEntry, type Uses } from './rules.ts'

const STEPS = 500
/** Runs are added one by one until each command has taken effect, but only in the full check. */
const MORE_RUNS_MAX = 100
const STREAMS = ['s', 'b.s', 'x.y', 'own']

it('No command loses a confirmed message, deletes what nobody chose, or sweeps what its protocol never used', async () => {
  const others = ['publish', 'settle', 'flow', 'batch', 'stored batch', 'raw command', 'conversion']
  const missing = new Set([...commandTypes, ...Object.keys(operationRows).map((type) => `Redis ${type}`), ...others])
  const property = fc.property(randomLog, (log) => run(log, missing))
  const { seed = Date.now() } = fc.readConfigureGlobal()
  for (let more = 0; more === 0 || (more <= MORE_RUNS_MAX && missing.size > 0); more++) {
    await fc.assert(property, { numRuns: more === 0 ? runs(30) : 1, seed: seed + more, endOnFailure: true })
    if (!hasAllRuns) return
  }
  expect([...missing]).toEqual([])
}, 900_000)

/** Applies a random log beside its model. Then the clients that the model lacks go on with that log's state. */
function run(drawn: readonly LogEntry[], missing: Set<string>): void {
  const single = drawn.flatMap(({ operations, ...times }) =>
    operations.map((operation, i) => ({ elapsedMs: 0, jumpMs: 0, ...(i === 0 && times), operations: [operation] })),
  )
  const wanted = [...missing].filter((name) => name in commandRows).map((type) => `command ${type}`)
  const { log, upgrades } = directedAt(wanted, { log: single, upgrades: [{ at: 1, version: MACHINE_VERSION }] })
  const contents = [new World().machine.inspect(contentsOf)]
  const applied = applyWithFewComparisons(log, (machine) => contents.push(machine.inspect(contentsOf)), upgrades)
  const uses: Uses = new Map()
  const check = (entry: Entry) => {
    for (const name of checkEntry(entry, contents[entry.index - 1]!, contents[entry.index]!, uses)) missing.delete(name)
  }
  for (const [i, effects] of applied.effects.entries())
    check({
      index: i + 1,
      frames: applied.frames.flatMap(({ index, frame }) => (index === i + 1 ? [frame] : [])),
      effects,
    })

  const world = new CheckedWorld(applied.machine, (entry) => {
    contents.push(applied.machine.inspect(contentsOf))
    check(entry)
  })
  world.timeMs = applied.machine.timeMs
  world.finish()
  // A memory alarm may admit no further sessions.
  if (applied.machine.inspect(({ memory }) => Number.isFinite(memory.sessionsMax))) return
  const random = randomOf(drawn)
  const commands = applied.frames.flatMap(({ frame }) => (frame.kind === 'control' ? [frame.command] : []))
  const clients = clientsOf(
    world,
    random,
    commands.filter(({ type }) => type !== 'closeSession'),
  )
  for (let step = 0; step < STEPS; step++) {
    if (random.chance(0.1)) world.advance(random.oneOf(1, 20, 100, 600))
    clients[
      random.rowOf(clients, {
        redis: 5,
        resident: 2,
        producer: 3,
        sweeper: 1.5,
        flows: 2,
        bucket: 2,
        administrator: 0.4,
        trimmer: 0.2,
      })
    ]()
  }
}

class CheckedWorld extends World {
  readonly #onEntry: (entry: Entry) => void
  readonly learners: ((effects: Entry['effects']) => void)[] = []

  constructor(machine: Machine, onEntry: (entry: Entry) => void) {
    super(machine)
    this.#onEntry = onEntry
  }

  override apply(...frames: Frame[]) {
    const effects = super.apply(...frames)
    this.#onEntry({ index: this.machine.appliedIndex, frames, effects })
    for (const learn of this.learners) learn(effects)
    return effects
  }
}

/** Each function applies a few random frames. `commands` are repeated in the name of various protocols. */
function clientsOf(world: CheckedWorld, random: Chooser, commands: readonly ControlCommand[]) {
  const { machine } = world
  const open = (protocol: string) => world.open({ node: 'n5', isLocal: true, protocol })
  const [redisSession, member] = [open('redis'), open('kafka')]
  const sweepers = ['sdk', 'amqp', 'kafka', 'sqs'].map(open)
  const names = {
    values: ['v', 'a'],
    lists: ['a', 'b.c', 'e', 'f', 'meshmq.dead-letters', 'l'],
    streams: [...STREAMS, 't'],
  }
  // The client knows the ids only of entries that it has seen sealed.
  const isUnsealed = (name: string) =>
    machine.inspect(({ streams }) => (streams.get(name)?.partitions[0]?.segments.length ?? 0) === 0)
  const redis = new RandomRedisClient(random, machine, { ...names, streams: names.streams.filter(isUnsealed) })
  world.learners.push((effects) => redis.learn(effects))
  const producer = new ProducerClient(random, machine, open('kafka').session, STREAMS, true)
  const consumers = new Consumers(random, () => machine, STREAMS)
  const bucket = new RandomBucket(random, machine, open('sdk').session)
  const flows = randomFlows(random)
  const applyEach = (frames: readonly Frame[]) => frames.map((frame) => world.apply(frame))
  const pipeline = (transaction: RedisTransaction) => {
    const frame = pipelineFrame(redisSession, [transaction], 900)
    redisSession.sequence += frame.topics.length
    const effects = world.apply({ ...frame, transactions: [transaction] })
    redis.note(transaction, pipelineResultOf(effects)?.results[0] ?? [])
  }
  const control = (client: Client, command: ControlCommand) => {
    client.seen = client.sequence - 1
    return codeOf(client.control(command))
  }
  return {
    redis: () => pipeline(redis.withIds(redis.transaction())),
    resident: () => pipeline(redis.residentTransaction()),
    producer() {
      for (const frame of producer.draw()) producer.learn(frame, world.apply(frame))
    },
    member() {
      const { command, onOutcome } = consumers.draw()
      const code = control(member, command)
      onOutcome(code === 'ok' ? undefined : code)
    },
    cleaner: () => applyEach(drawCleanerFrames(random, machine)),
    bucket() {
      applyEach(bucket.draw())
      const key = random.maybe(0.2, ...machine.bucket.offloaded())?.object.key
      if (key === undefined) return
      world.node({ type: 'objectsChecked', keys: [key], isDamaged: true })
      control(sweepers[0]!, { type: 'acceptObjectLoss', key })
    },
    flows: () => applyEach(flows(machine, generateId(machine.appliedIndex + 1, 0))),
    repeater: () => control(random.pick(sweepers), random.pick(commands)),
    administrator() {
      const [user, virtualHost] = [random.oneOf('ann', 'bob', 'flows'), random.oneOf('b', 'y')]
      const { listener = 0 } = machine.sessions.listeners('w')[0] ?? {}
      const command = random.oneOf<ControlCommand>(
        { type: 'removeUser', user },
        { type: random.oneOf('addVirtualHost', 'removeVirtualHost'), virtualHost },
        { type: 'setResidentPrefixes', prefixes: random.oneOf(null, ['l', 't']) },
        listener === 0 ? { type: 'listen', pattern: 'w' } : { type: 'unlisten', listener },
      )
      control(sweepers[0]!, command)
    },
    // Only `bucket` writes to this stream, so Redis must spare it.
    trimmer: () => pipeline(redis.withIds({ operations: [{ type: 'trim', name: 'cold', length: 0 }] })),
    sweeper() {
      const [queue, stream] = [random.pick(names.lists), random.pick(names.streams)]
      const command = random.oneOf<ControlCommand>(
        { type: random.oneOf('deleteQueue', 'purgeQueue', 'countQueue', 'declareQueue'), queue },
        { type: random.oneOf('deleteStream', 'trimStream'), stream, partition: 0 },
        { type: 'declareStream', stream, retention: {} },
      )
      control(random.pick(sweepers), command)
    },
  }
}
