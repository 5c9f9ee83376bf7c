// @needs large-state
/** The credits with which due jobs, and no other jobs, exceed limits. */
import { gzipSync } from 'node:zlib'
import { expect, it } from 'vitest'
import { frameworksOf } from '../../../../node/machine/redis/frameworks/state.ts'
import { World } from '../../support/world.ts'
import { pipelineResultOf } from '../client.ts'
import { call, lpush, multi, script } from './commands.ts'
import { residentScene } from './scene.ts'

const [SCHEDULE, QUEUE] = ['own.huey.schedule.a', 'own.huey.redis.a']
const queueFull = { code: 'QueueFull' }
const takeAll = (key: string) => script(call(`ZREMRANGEBYSCORE ${key} 0 inf`))
const sidekiqJob = (id: number, time = 0) => `{"queue":"a","args":[{"jid":"parent"}],"jid":"${id}","at":${time}}`
const hueyTask = (id: number, time = 0) => `Message($00000000-0000-4000-8000-${`${id}`.padStart(12, '0')}:${time}`
const compressedTask = (id: number, time = 0) => gzipSync(hueyTask(id, time)).toString('latin1')

function fullQueueScene(world?: World) {
  const scene = residentScene(world)
  scene.configure(QUEUE, { maxLength: 0, overflow: 'reject' })
  return { ...scene, credits: () => scene.machine.inspect((state) => frameworksOf(state).pushCredits.size) }
}

it.for([
  ['Sidekiq', 'own.retry', 'own.queue:a', sidekiqJob],
  ['huey', SCHEDULE, QUEUE, hueyTask],
  ['huey with compression', SCHEDULE, QUEUE, compressedTask],
] as const)('Only the due job of %s exceeds a limit, even one that is set after the script', ([, key, queue, job]) => {
  const { run, send, login, configure } = residentScene()
  run(['ZADD', key, '1', job(1)])
  run(takeAll(key))
  configure(queue, { maxLength: 0, overflow: 'reject' })
  expect(send(lpush(queue, job(2)))).toMatchObject(queueFull)
  expect(login('bob').send(lpush(queue, job(1)))).toMatchObject(queueFull)
  expect([send(lpush(queue, job(1, 1))), send(lpush(queue, job(1, 2)))]).toMatchObject([undefined, queueFull])
})

it.for([
  ['own.schedule', 'LPUSH own.queue:a ', sidekiqJob],
  [SCHEDULE, `ZADD ${QUEUE} 0 priority`, hueyTask],
] as const)('Only the due jobs of %s enter a queue in memory under the alarm', ([key, push, job]) => {
  const { world, run, pipeline, setAlarm } = residentScene()
  run(`ZADD ${key} 1 ${job(1)} 2 ${job(2)}`)
  run(takeAll(key))
  pipeline(multi('SET a 1'), multi(push + job(1)))
  setAlarm('critical')
  world.advance(11_000)
  const isAccepted = (id: number, time: number) => Array.isArray(run('SADD own.queues a', push + job(id, time + 1)))
  expect([1, 3, 2, 2].map(isAccepted)).toEqual([false, false, true, false])
})

it('Beyond the bound for records, a due job gets the memory that it has freed, and no more', () => {
  const { run, setLimit } = residentScene(new World())
  const task = (id: number) => hueyTask(id).padEnd(1_000_000, 'x')
  for (let id = 0; id <= 20; id++) run(`ZADD ${SCHEDULE} 1 ${task(id)}`)
  run(takeAll(SCHEDULE))
  setLimit('redisMemory', 1024 * 1024)
  for (let id = 0; id < 20; id++) expect(run(`ZADD ${QUEUE} 0 priority${task(id)}`)).toEqual([1])
  const more = `SET other ${'x'.repeat(1_000)}`
  expect(run(more, `ZADD ${QUEUE} 0 priority${task(20)}`)).toMatchObject({ code: 'LimitExceeded' })
})

it('A credit limits the size of its job, and expires', () => {
  const { world, run, frameOf, credits } = fullQueueScene()
  const push = (id: number, bytes: number) =>
    pipelineResultOf(world.apply({ ...frameOf(lpush(QUEUE, hueyTask(id))), sizes: [bytes] }))!.stop
  run(`ZADD ${SCHEDULE} 1 ${hueyTask(1)} 2 ${hueyTask(2)}`)
  run(takeAll(SCHEDULE))
  world.advance(14 * 60_000)
  expect([push(1, 17_000), push(1, 16_000)]).toMatchObject([queueFull, undefined])
  world.advance(60_000)
  expect([push(2, 100), credits()]).toMatchObject([queueFull, 0])
})

it('The oldest credits are dropped, and the last jobs of a large script share one', () => {
  const { run, send, credits } = fullQueueScene(new World())
  const makeDue = (from: number, count: number) => {
    for (let id = from; id < from + count; id += 1_000)
      run(`ZADD ${SCHEDULE} ${Array.from({ length: 1_000 }, (_, i) => `1 ${hueyTask(id + i)}`).join(' ')}`)
    run(takeAll(SCHEDULE))
  }
  makeDue(0, 50_000)
  expect(send(lpush(QUEUE, hueyTask(100_999)))).toMatchObject(queueFull)
  makeDue(50_000, 51_000)
  expect(credits()).toBe(100_000)
  expect([send(lpush(QUEUE, hueyTask(100_999))), credits()]).toEqual([undefined, 100_000])
  // A job's own credit is removed by its push. The oldest job has lost its own, and uses the shared one.
  expect([send(lpush(QUEUE, hueyTask(0))), credits()]).toEqual([undefined, 100_000])
  expect([send(lpush(QUEUE, hueyTask(1))), credits()]).toEqual([undefined, 99_999])
})
