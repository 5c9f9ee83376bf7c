// @needs simulation
/** Workers and an operator act on a flow at random, and the machine must agree with the model after each step. */
import { expect, it } from 'vitest'
import { fc, runs } from '../../support/property.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { Chooser } from '../random/draws.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { messagesOf, World } from '../support/world.ts'
import { ModelFlow, type ModelJob } from './model.ts'

const QUEUES = ['a', 'b']
const STEPS = 30
const HOUR_MS = 3_600_000

function compare(random: Chooser): void {
  const { world, client } = scene(new World())
  for (const queue of QUEUES) client.control({ type: 'declareQueue', queue })
  const depths = [0, 1]
  while (depths.length < 9 && random.chance(0.8)) depths.push(1 + random.below(depths.at(-1)! + 1))
  const shapes = depths.map((depth) => ({ depth, continues: random.chance(0.25), queue: random.pick(QUEUES) }))
  const id = { session: client.session, sequence: client.sequence }
  world.apply({ ...client.publishFrame(...shapes.map(({ queue }) => `#${queue}`)), flow: shapes })
  const rows = world.machine.inspect(({ flows }) => flows.find(id)!.flow.jobs)
  const model = new ModelFlow(shapes)
  const deliveries = new Map<ModelJob, [consumer: number, delivery: number]>()
  const log: unknown[] = [shapes]

  const where = (...states: ModelJob['state'][]) => model.jobs.filter(({ state }) => states.includes(state))
  const handleOf = (job: ModelJob) => rows[model.jobs.indexOf(job)]!.handle!
  const steps = {
    receive(queue: string) {
      const { consumer, effects } = client.receive(queue, 100, 0, HOUR_MS)
      const jobs = messagesOf(effects).map(([, number]) => model.jobs[number]!)
      const numbersOf = (some: ModelJob[]) => some.map((job) => model.jobs.indexOf(job)).sort()
      expect(numbersOf(jobs), JSON.stringify(log)).toEqual(
        numbersOf(where('waiting').filter((job) => job.queue === queue)),
      )
      for (const [i, job] of jobs.entries()) deliveries.set(Object.assign(job, { state: 'running' }), [consumer, i + 1])
    },
    settle() {
      const [job, how] = [random.pick(where('running')), random.oneOf('accepted', 'rejected', 'rejected', 'failed')]
      if (job === undefined) return
      client.settle(...deliveries.get(job)!, 1, how)
      model.endDelivery(job, how)
    },
    redriveSome(queue: string) {
      const jobs = where('dead').filter(() => random.chance(0.6))
      const [to, continuesParents] = [random.maybe(0.3, queue), random.chance(0.1)]
      if (jobs.length === 0) return
      const messages = (random.chance(0.5) ? jobs : jobs.toReversed()).map(handleOf)
      client.control({ type: 'redriveMessages', queue: DEAD_LETTERS, messages, continuesParents, ...(to && { to }) })
      for (const job of jobs) model.redrive(job, to, continuesParents)
    },
    returnAll(queue: string) {
      const [isMove, rate] = [random.chance(0.5), random.chance(0.5) && { perSecond: 10 }]
      client.control(
        isMove
          ? { type: 'move', queue: DEAD_LETTERS, to: queue, ...rate }
          : { type: 'redrive', queue: DEAD_LETTERS, ...rate },
      )
      for (let i = 0; i < 12; i++) world.advance(100)
      for (const job of where('dead')) model.redrive(job, isMove ? queue : undefined)
    },
    move(queue: string) {
      const to = QUEUES.find((other) => other !== queue)!
      client.control({ type: 'move', queue, to })
      for (const job of where('waiting')) if (job.queue === queue) job.queue = to
    },
    resume() {
      const number = random.below(rows.length)
      client.control({ type: 'resumeFlow', queue: model.jobs[number]!.queue, ...id, sequence: id.sequence + number })
      model.resume()
    },
    remove() {
      const job = random.pick(where('blocked', 'waiting', 'dead'))
      if (job === undefined || random.chance(0.5)) return
      const queue = job.state === 'dead' ? DEAD_LETTERS : job.queue
      client.control({ type: 'removeMessages', queue, messages: [handleOf(job)] })
      model.remove(job)
    },
  }
  for (let step = 0; step < STEPS && !model.hasEnded; step++) {
    const name = random.chance(0.55) ? random.oneOf('receive', 'settle', 'settle') : random.pick(Object.keys(steps))
    steps[name as keyof typeof steps](random.pick(QUEUES))
    world.finish()
    model.settle()
    log.push(name, model.jobs.map(({ state }) => state).join())
    const counts = QUEUES.map((queue) => {
      const count = (state: ModelJob['state']) => where(state).filter((job) => job.queue === queue).length
      return [count('blocked'), count('waiting'), count('running')]
    })
    const stats = QUEUES.map((queue) => world.machine.queues.stats(queue)!)
    expect(
      [
        stats.map(({ blocked = 0, ready, unsettled }) => [blocked, ready, unsettled]),
        world.machine.queues.stats(DEAD_LETTERS)!.ready,
        world.machine.inspect(({ flows }) => flows.jobs === 0),
        world.machine.inspect(brokenInvariants),
      ],
      JSON.stringify(log),
    ).toEqual([counts, where('dead').length, model.hasEnded, []])
  }
}

it('agrees with the reference model of flows', async () => {
  await fc.assert(
    fc.property(fc.noShrink(fc.noBias(fc.nat())), (seed) => compare(new Chooser(seed))),
    { numRuns: runs(1_000) },
  )
})
