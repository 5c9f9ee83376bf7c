/** The clients of the SDK on the shared names: a writer, a worker, and a queue whose dead letters go to a stream. */
import { MeshError } from '../../../client/index.ts'
import type { Written } from './history.ts'
import { type Context, JOBS, once, type Role, STREAMS } from './role.ts'

export const MAIL = 'mail'
const FAILED_MAIL = 'failed-mail'

export async function write({ history, create }: Context, target: string, send: (body: string) => Promise<object>) {
  const message = create(target)[0]!
  try {
    const confirm = await send(message.body)
    if ('offset' in confirm) history.place(message, Number(confirm.offset))
    if ('id' in confirm) history.saw(String(confirm.id), message)
    history.confirm([message])
    history.counts.sdkWrites++
  } catch (error) {
    if (error instanceof MeshError && error.outcome === 'not-applied') history.refuse([message])
    throw error
  }
}

export const sdkWriter: Role = (context) => {
  const { sdk, random } = context
  const declare = once(async () => {
    await sdk.queue(JOBS).declare()
    // With small segments, readers get older messages from the segment files.
    for (const name of STREAMS) await sdk.stream(name).declare({ retention: 'forever', segmentBytes: 16_384 })
  })
  return async () => {
    await declare()
    const name = random.pick([JOBS, ...STREAMS])
    await write(context, name, (body) =>
      name === JOBS ? sdk.queue(name).send(body) : sdk.stream(name).append(name, body),
    )
  }
}

/** A rejected job must become a dead letter, whichever protocol has created the queue. */
export const sdkWorker: Role = ({ sdk, history, random }) => {
  const declare = once(() => sdk.queue(JOBS).declare())
  return async () => {
    await declare()
    const since = history.time
    const options = { max: 2, waitMs: 200, visibilityTimeoutMs: 1_000, autoExtend: false } as const
    for (const delivery of await sdk.queue(JOBS).receive(options)) {
      const job = history.receive(delivery.body, since)
      history.saw(delivery.id, job, { timestamp: delivery.timestamp })
      if (random.chance(0.3)) {
        await delivery.reject()
        history.counts.rejections++
      } else if (random.chance(0.5)) {
        job.mayBeRemoved = true
        await delivery.ack()
      }
    }
  }
}

/** Its messages are rejected or expire, and must then be in the stream. */
export const deadLetterWriter: Role = (context) => {
  const { sdk, history, random } = context
  const queue = sdk.queue(MAIL)
  const declare = once(async () => {
    await sdk.stream(FAILED_MAIL).declare({ retention: 'forever', segmentBytes: 16_384, bind: FAILED_MAIL })
    history.streams.add(FAILED_MAIL)
    history.queues.add(MAIL)
    await queue.declare({ deadLetter: { topic: FAILED_MAIL } })
  })
  return async () => {
    await declare()
    await write(context, MAIL, (body) => queue.send(body, random.chance(0.3) ? { ttlMs: 100 } : {}))
    if (random.chance(0.4)) return
    for (const delivery of await queue.receive({ max: 3, waitMs: 0, visibilityTimeoutMs: 1_000, autoExtend: false })) {
      await delivery.reject()
      history.counts.streamDeadLetters++
    }
  }
}

export async function readWithSdk({ sdk, history }: Context, stream: string): Promise<Written[]> {
  const read: Written[] = []
  for await (const { id, body, offset, timestamp } of sdk.stream(stream).read({ from: 'first', follow: false })) {
    const message = history.read(body, offset)
    history.saw(id, message, { timestamp, stream })
    read.push(message)
  }
  return read
}
