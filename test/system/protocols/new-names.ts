/** Clients that use each new name through two protocols, in either order. */
import { Violation } from '../../simulation/violation.ts'
import { succeeded } from './connections.ts'
import { useTopics } from './kafka.ts'
import { SHORT_TTL_MS } from './redis.ts'
import type { Context, Role } from './role.ts'
import { write } from './sdk.ts'
import { createQueue, sendWithSqs } from './sqs.ts'

/** Creates a queue or a stream unless it exists, and writes one message. */
type Use = (context: Context, name: string) => Promise<void>

const asKafkaTopic: Use = async (context, name) => {
  const { kafka, history, create } = context
  await useTopics(context, [name])
  history.streams.add(name)
  const batch = create(name)
  await kafka.use((client) => client.produce(name, [batch[0]!.body]).then(succeeded))
  history.confirm(batch)
}

const asRedisStream: Use = async ({ redis, history, create }, name) => {
  const entries = create(name)
  await redis.use((client) => client.call('XADD', name, '*', 'body', entries[0]!.body))
  history.streams.add(name)
  history.confirm(entries)
}

const asSqsQueue: Use = async (context, name) => {
  await createQueue(context, name)
  await sendWithSqs(context, context.create(name))
}

const asSdkQueue: Use = async (context, name) => {
  const queue = context.sdk.queue(name)
  await queue.declare()
  context.history.queues.add(name)
  await write(context, name, (body) => queue.send(body))
}

/** A topic is bound to its name, also if Redis has created it. */
const shareStream: Use = async (context, name) => {
  for (const use of context.random.shuffled([asKafkaTopic, asRedisStream])) await use(context, name)
  await write(context, name, (body) => context.sdk.publish(name, body))
  context.history.counts.boundPublishes++
}

/** A value of Redis stays readable beside a queue or a stream, and its removal leaves their messages alone. */
const shareWithValue: Use = async (context, name) => {
  const { redis, history, random, sleep } = context
  history.values.add(name)
  await redis.use((client) => client.call('SET', name, 'value'))
  await random.pick([asKafkaTopic, asSqsQueue, asSdkQueue])(context, name)
  const value = await redis.use((client) =>
    client
      .call('GET', name)
      .catch((error: Error) => (error.message.startsWith('WRONGTYPE') ? error : Promise.reject(error))),
  )
  if (value !== 'value') throw new Violation('a value stays readable beside a queue or a stream', `${name}: ${value}`)
  for (let left = 3; left > 0; left--) {
    const removal = random.chance(0.6) ? ['DEL', name] : ['PEXPIRE', name, random.pick([0, SHORT_TTL_MS])]
    await redis.use((client) => client.call(...removal))
    await sleep(random.exponential(300))
  }
  history.counts.sharedNames++
}

export const nameSharer: Role = (context) => {
  let names = 0
  return async () => {
    await context.random.pick([shareStream, shareWithValue])(context, `${context.name.replace('.', '-')}-${++names}`)
  }
}
