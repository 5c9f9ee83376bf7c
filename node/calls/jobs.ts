/** `POST /send/QUEUE` sends a job. `GET /job/QUEUE/ID` returns its status, waits for its end, or watches it. */
import type { JobStatus, Queue } from '../../client/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { jsonOf, withBigIntsAsNumbers } from '../adapters/shared/json.ts'
import { readContent } from '../admin/index.ts'
import type { Call } from './call.ts'
import { numberIn, propertiesOf, type Route, type RouteContext, textIn } from './route.ts'

/** A quiet watch repeats its status this often, so that proxies keep its connection open. */
const REPEAT_MS = 15_000

export const sendRoute: Route = {
  method: 'POST',
  names: ['queue'],
  parameters: ['dedupId', 'delayMs', 'key', 'priority'],
  serve: send,
}

export const jobRoute: Route = { method: 'GET', names: ['queue', 'id'], parameters: ['waitMs'], serve: follow }

async function send({ call, names: [queue = ''], withClient }: RouteContext): Promise<void> {
  const { bodies, request } = call.exchange
  const options = {
    ...propertiesOf(call),
    dedupId: textIn(call, 'dedupId'),
    delayMs: numberIn(call, 'delayMs'),
    key: textIn(call, 'key'),
    priority: numberIn(call, 'priority'),
  }
  const confirmation = await bodies.withBody(request, limits.messageBytesMax, async (body) => {
    // Nobody would tell the sender later that its job cannot be decoded.
    await readContent(request.headers, body)
    return await withClient((client) => client.queue(queue).send(body, options))
  })
  call.sendJson(200, confirmation)
}

async function follow({ call, names: [name = '', id = ''], stopping, withClient }: RouteContext): Promise<void> {
  const waitMs = numberIn(call, 'waitMs')
  const waited = new AbortController()
  if (waitMs) void call.closed.then(call.clock.setTimer(Math.min(waitMs, limits.delayMsMax), () => waited.abort()))
  await withClient(async (client) => {
    const queue = client.queue(name)
    const until = AbortSignal.any([call.signal, stopping, waited.signal])
    let ended: JobStatus | undefined
    if (waitMs !== 0 && call.wantsLines) ended = await sendChanges(call, queue, id, until)
    else if (waitMs) ended = await untilEnded(queue, id, until, () => {})
    if (ended === undefined && stopping.aborted && call.wantsLines)
      throw new MeshError('Draining', 'the node is about to stop')
    const status = withBigIntsAsNumbers(ended ?? (await queue.status(id, { signal: call.signal })))
    call.check()
    if (call.wantsLines) call.endLines(status)
    else call.sendJson(200, status)
  })
}

/** Sends each status but the final one, which it returns. */
async function sendChanges(call: Call, queue: Queue, id: string, until: AbortSignal): Promise<JobStatus | undefined> {
  const { response } = call.exchange
  let line: string | undefined
  const repeat = () => {
    cancelRepeat = call.clock.setTimer(REPEAT_MS, repeat)
    // A watch would wait through an outage of any length, and the caller has not even got its headers.
    if (line === undefined) call.end(new MeshError('Timeout', `the cluster gave no status within ${REPEAT_MS} ms`))
    // A failure has ended the call, and so ends the watch too.
    else if (!response.writableNeedDrain) call.sendLine(line).catch(() => {})
  }
  let cancelRepeat = call.clock.setTimer(REPEAT_MS, repeat)
  try {
    return await untilEnded(queue, id, until, (status) => {
      line = jsonOf(withBigIntsAsNumbers(status))
      cancelRepeat()
      cancelRepeat = call.clock.setTimer(REPEAT_MS, repeat)
      return call.sendLine(line)
    })
  } finally {
    cancelRepeat()
  }
}

/** Resolves with the job's final status, or with undefined once `signal` has aborted. */
async function untilEnded(
  queue: Queue,
  id: string,
  signal: AbortSignal,
  onChange: (status: JobStatus) => void | Promise<void>,
): Promise<JobStatus | undefined> {
  try {
    for await (const status of queue.watch(id, { signal })) {
      if (status.state === 'completed' || status.state === 'failed' || status.state === 'unknown') return status
      await onChange(status)
    }
  } catch (error) {
    if (!signal.aborted) throw error
  }
  return undefined
}
