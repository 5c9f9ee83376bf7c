/** Random traffic on Redis keys of all forms, with workers of job frameworks, limits, quotas and alarms. */
import type { Chooser } from '../../random/draws.ts'
import { RandomRedisClient } from '../client.ts'
import { call, lpush, script } from './commands.ts'
import type { residentScene } from './scene.ts'

export const NAMES = {
  values: ['own.v', 'w', 'own.celery-task-meta-1'],
  lists: ['own.l', 'own.m'],
  streams: ['own.s', 't'],
}

export function randomTraffic(random: Chooser, scene: ReturnType<typeof residentScene>) {
  const { world, machine } = scene
  const client = new RandomRedisClient(random, machine, NAMES)
  const senders = [scene, scene.login('ann', { diskBytes: random.oneOf(500, 5_000) })]
  if (random.chance(0.3)) scene.setLimit('redisKeys', 5)
  if (random.chance(0.3)) scene.configure('own.queue:a', { maxLength: 0, overflow: 'reject' })

  /** As a worker does, locks or registers, pops a task, records it, and then schedules and enqueues a retry. */
  const work = (step: number, inspect: () => void) => {
    const worker = random.pick(senders)
    worker.run(
      random.oneOf('SET own.unacked_mutex a NX PX 1000', 'DEL own.unacked_mutex', `SADD own.rq:workers ${step}`),
    )
    worker.push('own.tasks')
    worker.send({ operations: [{ type: 'pop', name: 'own.tasks', end: 'left', max: 1 }] })
    worker.run(`HSET own.hash ${step} ${'x'.repeat(500)}`, `ZADD own.zset 1 ${step}`)
    const [schedule, queue] = random.oneOf(['retry', 'queue:a'], ['huey.schedule.a', 'huey.redis.a'])
    const job = () => `{"queue":"a","jid":${random.oneOf(1, 2)}}`
    worker.run(`ZADD own.${schedule} 1 ${job()}`)
    if (random.chance(0.5)) worker.run(script(call(`ZPOPMIN own.${schedule} 2`)))
    if (random.chance(0.1)) world.advance(15 * 60_000)
    worker.send(lpush(`own.${queue}`, job()))
    // With this set, the push is a requeue.
    worker.run(random.oneOf('SADD own.queues a', 'DEL own.queues'))
    worker.push('own.queue:a')
    inspect()
    worker.send({ operations: [{ type: 'pop', name: 'own.queue:a', end: 'left', max: 1 }] })
  }

  return {
    senders,
    /** May change the alarm, let time pass, or run a worker. `inspect` is called before the worker's last pop. */
    disturb(step: number, inspect = () => {}) {
      if (random.chance(0.05)) scene.setAlarm(random.oneOf('none', 'none', 'high', 'critical'))
      if (random.chance(0.1)) world.advance(random.oneOf(1, 600, 2_000))
      if (random.chance(0.05)) work(step, inspect)
    },
    draw: () => (random.chance(0.3) ? client.transaction() : client.residentTransaction()),
  }
}
