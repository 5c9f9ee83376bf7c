/**
 * The workload `stream`, without keys, on a stream whose segments are offloaded and evicted at once. Besides the checks
 * of that workload, no read may report lost messages, and all objects must be intact at the end.
 */
import { connect } from '../../../client/index.ts'
import { fields } from '../../check/operations.ts'
import { BUCKET } from '../../cluster/object-store.ts'
import type { Completion, Event, Operation } from '../../history.ts'
import { completionOf } from '../../workers/completion.ts'
import type { Anomaly, ClientContext, Workload } from '../../workload.ts'
import { BOUND_TOPIC, SEGMENT_BYTES, STREAM, stream } from './stream.ts'

const CHECK_BUCKET: Operation = { f: 'check-bucket', value: null }

export const offload: Workload = {
  ...stream,
  name: 'offload',
  about: 'a stream in a bucket: the checks of `stream`, no read reports a loss, and all objects stay intact',
  usesBucket: true,
  // A node evicts a segment only after a checkpoint.
  nodeOptions: { checkpointBytes: 65_536 },

  async setup({ client, random }) {
    await client.admin.setBucket(`s3://${BUCKET}/chaos`, { deleteAfterMs: 1_000 })
    const events = client.stream(STREAM)
    await events.declare({
      bind: BOUND_TOPIC,
      retention: 'forever',
      offload: true,
      segmentBytes: random.pick(SEGMENT_BYTES),
    })
    await events.group('early').declare()
  },

  generator(context) {
    const { next, drain } = stream.generator(context)
    return {
      next: (slot) => withoutKey(next(slot)!, slot),
      drain: (slot) => [...(slot === 0 ? [CHECK_BUCKET] : []), ...drain(slot)],
      // Stop the drain if the bucket check finds a damaged object, since readers and groups would wait for that object
      // forever.
      endsDrain: ({ f }, { value = null }) => f === CHECK_BUCKET.f && Boolean(fields(value).problem),
    }
  },

  async open(context) {
    const client = await stream.open(context)
    return {
      invoke: (operation) =>
        operation.f === CHECK_BUCKET.f ? checkBucket(context).catch(completionOf) : client.invoke(operation),
      close: () => client.close(),
    }
  },

  check(history, context) {
    const result = stream.check(history, context)
    const checked = history.findLast(({ f, type }) => f === CHECK_BUCKET.f && type === 'ok')
    const counts = { ...result.counts, objects: Number(fields(checked?.value ?? null).objects ?? 0) }
    const anomalies = [...result.anomalies, ...history.flatMap(lossesIn)]
    if (anomalies.length > 0) return { valid: false, anomalies, counts }
    return counts.objects > 0
      ? { ...result, counts }
      : { valid: 'unknown', anomalies, counts, reason: 'no object was checked' }
  },
}

/** The first slot does not read, so that its appends continue while the others wait for the bucket. */
function withoutKey({ f, value }: Operation, slot: number): Operation | undefined {
  const { key: _, isConditional, ...rest } = fields(value)
  if (f === 'read' && slot === 0) return undefined
  return { f, value: (rest.from === 'key' ? { ...rest, from: 'offset', share: 0.8 } : rest) as Operation['value'] }
}

async function checkBucket({ connectOptions }: ClientContext): Promise<Completion> {
  const client = await connect({ ...connectOptions })
  try {
    const { objects, faults } = await client.admin.checkBucket({ full: true })
    return { type: 'ok', value: { objects, problem: faults[0]?.problem ?? null } }
  } finally {
    await client.close()
  }
}

function lossesIn({ f, value, error, index }: Event): Anomaly[] {
  if (error?.startsWith('OffsetGone'))
    return [{ type: 'gone', message: `a ${f} has failed with ${error}`, events: [index] }]
  const problem = f === CHECK_BUCKET.f ? fields(value).problem : undefined
  return problem ? [{ type: 'damaged', message: String(problem), events: [index] }] : []
}
